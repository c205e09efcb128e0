//! `pod-metric` triggers.

use serde_json::{Value, json};

use crate::command::{json, number, scaled_object, simulation};

const QUEUE: &str = "--load generate:sine,low=25,high=60,period=10m,for=30m --pods ready=15s,time-per-message=200ms --replicas 8 --max-wait 10s";

fn with_preset(preset: &str) -> Value {
    scaled_object("pod-metric", json!({"preset": preset, "threshold": "4"}))
}

#[test]
fn the_load_is_the_value_of_the_query() {
    let load = "--load generate:step,from=4,to=20,at=60s,for=5m,step=1s";
    let most = |flags: &str| simulation(&with_preset("vllm"), flags)["figures"]["most"].take();
    assert_eq!(most(load), 5);
    assert_eq!(most(&format!("{load} --target pod-metric=2")), 10);
}

#[test]
fn a_goal_applies_only_with_the_queries_for_a_queue() {
    let queue = |preset, has_goal: bool| {
        let mut object = with_preset(preset);
        if has_goal {
            object["metadata"]["annotations"] = json!({"neap.dev/max-wait": "10s"});
        }
        simulation(&object, QUEUE)["figures"]["queue"].take()
    };
    let by_goal = queue("vllm", true);
    assert!(number(&by_goal["waitP99"]) <= 10.0, "{by_goal}");
    assert_ne!(by_goal, queue("vllm", false));
    assert_eq!(queue("nginx", true), queue("nginx", false));
}

#[test]
fn tune_tries_thresholds_and_the_goals_that_can_apply() {
    let flags = "--load generate:sine,low=20,high=60,period=5m,for=15m --pods ready=15s,time-per-message=200ms --max-wait 45s";
    for (preset, can_have_goal) in [("vllm", true), ("nginx", false)] {
        let result = json(&with_preset(preset), &format!("tune {flags}"));
        assert_eq!(result["thresholdField"], "threshold");
        let mut settings = result["settings"].as_array().unwrap().iter();
        assert_eq!(
            settings.any(|setting| setting["maxWait"] == 45.0),
            can_have_goal,
            "{preset}"
        );
    }
}

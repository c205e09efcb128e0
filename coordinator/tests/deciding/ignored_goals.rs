//! A goal that has no effect shows in the condition, the health and the metric on which the chart alerts.

use std::time::Duration;

use neap_answers::overview::Health;
use serde_json::{Value, json};

use crate::hpa_cluster::{BOTH, adopted, external, hpa};
use crate::test_coordinator::{TestCoordinator, key};

/// Applies an object whose only trigger is a schedule that does not start during the test.
fn apply(coordinator: &TestCoordinator, name: &str, min: i32, annotations: Value) {
    let leap_day = json!({"timezone": "UTC", "start": "0 1 29 2 *", "end": "0 2 29 2 *", "desiredReplicas": "3"});
    let spec =
        json!({"minReplicaCount": min, "triggers": [{"type": "cron", "metadata": leap_day}]});
    coordinator.apply(name, spec, json!({"annotations": annotations}));
}

async fn await_state(coordinator: &TestCoordinator, name: &str, state: Option<&str>) {
    let is_shown = || {
        let (text, label) = (coordinator.metrics_text(), format!("name=\"{name}\""));
        let mut series = text
            .lines()
            .filter(|line| line.starts_with("neap_goal_state{"));
        let line = series.find(|line| line.contains(&label));
        line.and_then(|line| line.rsplit('"').nth(1)) == state
    };
    let waiting = async {
        while !is_shown() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    coordinator.advance_until(waiting).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_goal_without_a_queue_alerts_unless_the_workload_is_idle_or_paused() {
    let coordinator = TestCoordinator::start().await;
    for (name, replicas, state) in [("web", 2, "not_in_effect"), ("batch", 0, "idle")] {
        coordinator.deployment(name, replicas);
        apply(
            &coordinator,
            name,
            replicas,
            json!({"neap.dev/max-wait": "20s"}),
        );
        await_state(&coordinator, name, Some(state)).await;
        let summary = coordinator
            .http_state
            .decision_log
            .summary(&key(name))
            .unwrap();
        assert_eq!(summary.health, Some(Health::Warning));
        assert_eq!(summary.goals[0].to_string(), "wait goal not in effect");
    }
    let status = &coordinator.status_writer;
    coordinator
        .advance_until(status.condition_containing("web", "WaitGoal", "no trigger"))
        .await;

    let paused = json!({"neap.dev/max-wait": "20s", "autoscaling.keda.sh/paused": "true"});
    apply(&coordinator, "web", 2, paused);
    await_state(&coordinator, "web", Some("not_steering")).await;
    apply(&coordinator, "web", 2, json!({}));
    await_state(&coordinator, "web", None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_refused_goal_of_an_hpa_is_not_in_effect() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 2);
    let mut object = adopted(hpa("web", &[external("jobs")]), BOTH);
    object["metadata"]["annotations"]["neap.dev/max-latency"] = json!("soon");
    coordinator.apply_hpa(&object);
    await_state(&coordinator, "web", Some("not_in_effect")).await;
}

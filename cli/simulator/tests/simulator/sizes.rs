//! Files with a VerticalPodAutoscaler.

use serde_json::{Value, json};

use crate::command::{number, rabbitmq, run, scaled_object, simulation};

const IDLE: &str = "--pods cpu=1 --load generate:constant,value=0.1,for=25h,step=1h,name=cpu";

fn with_vpa(object: &Value, target: &str, mode: &str) -> Value {
    let vpa = json!({
        "apiVersion": "autoscaling.k8s.io/v1",
        "kind": "VerticalPodAutoscaler",
        "metadata": {"name": "worker", "namespace": "shop"},
        "spec": {"targetRef": {"kind": "Deployment", "name": target}, "updatePolicy": {"updateMode": mode}},
    });
    json!({"apiVersion": "v1", "kind": "List", "items": [object, vpa]})
}

fn on_cpu() -> Value {
    let mut object = scaled_object("cpu", json!({"value": "50"}));
    object["spec"]["triggers"][0]["metricType"] = json!("Utilization");
    object
}

fn reasons(size: &Value) -> Vec<&str> {
    let events = size["events"].as_array().unwrap().iter();
    events
        .map(|event| event["reason"].as_str().unwrap())
        .collect()
}

#[test]
fn an_oversized_pod_shrinks_after_a_day() {
    let file = with_vpa(&rabbitmq(10), "worker", "InPlace");
    let flags = "--pace rows --pods cpu=2,memory=4Gi --load generate:constant,value=5,for=25h,step=1h,name=rabbitmq \
        --load generate:constant,value=0.5,for=25h,step=1h,name=cpu \
        --load generate:constant,value=1073741824,for=25h,step=1h,name=memory";
    let size = &simulation(&file, flags)["size"];
    assert_eq!(reasons(size), ["NotEnoughData", "InProgress", "Applied"]);
    let hours = |of: &str| number(&size[of]["cpu"]["reservedSeconds"]) / 3600.0;
    assert_eq!(hours("withoutResizing"), 50.0);
    assert!((hours("withResizing") - 48.587).abs() < 0.001, "{size}");
    let text = run(&file, &format!("simulate {flags}")).unwrap();
    assert!(
        text.contains("main: cpu 2 -> 587m, main: memory 4Gi -> 1182Mi"),
        "{text}"
    );
}

#[test]
fn a_utilisation_target_is_a_floor_and_with_keda_forbids_resizing() {
    let file = with_vpa(&on_cpu(), "worker", "Auto");
    let size = &simulation(&file, IDLE)["size"];
    assert_eq!(size["events"][1]["message"], "main: cpu 1 -> 560m");
    let size = &simulation(&file, &format!("{IDLE} --keda"))["size"];
    assert_eq!(reasons(size), ["HorizontalAutoscaler"]);
}

#[test]
fn pods_grow_only_after_the_scale_out() {
    let mut object = rabbitmq(10);
    object["spec"]["minReplicaCount"] = json!(2);
    let flags = "--pods cpu=587m --load generate:step,from=20,to=200,at=60m,for=150m,name=rabbitmq \
        --load generate:step,from=1,to=20,at=60m,for=150m,name=cpu";
    let size = &simulation(&with_vpa(&object, "worker", "Auto"), flags)["size"];
    // The new pods first, and the old ones when the load has settled.
    assert_eq!(
        reasons(size),
        [
            "Applied",
            "InProgress",
            "NotSettled",
            "InProgress",
            "Applied"
        ],
        "{size}"
    );
}

#[test]
fn one_that_is_invalid_or_for_another_target_changes_nothing() {
    let alone = simulation(&on_cpu(), IDLE);
    for (target, mode) in [("other", "Auto"), ("worker", "Sometimes")] {
        let found = simulation(&with_vpa(&on_cpu(), target, mode), IDLE);
        assert_eq!(
            (found.get("size"), &found["figures"]),
            (None, &alone["figures"])
        );
    }
}

/// Simulates a queue trigger and a VerticalPodAutoscaler with the load `csv`.
fn queue_with_load(csv: &str, flags: &str) -> Value {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), csv).unwrap();
    let flags = format!(
        "--pods cpu=1,memory=1Gi --load {}{flags}",
        file.path().display()
    );
    simulation(&with_vpa(&rabbitmq(10), "worker", "Auto"), &flags)
}

#[test]
fn a_lone_column_for_another_trigger_is_not_converted() {
    for heading in ["memory (MB)", "memory_mb", "cpu (millicores)"] {
        let found = queue_with_load(&format!("time,{heading}\n0,30\n600,30\n"), "");
        assert_eq!(found["figures"]["most"], 3, "{heading}");
    }
}

#[test]
fn usage_in_a_file_of_its_own_is_converted() {
    let queue = " --load generate:constant,value=30,for=20m,name=rabbitmq";
    let found = queue_with_load("time,memory (MiB)\n0,300\n600,300\n", queue);
    let expected = queue_with_load("time,memory\n0,300Mi\n600,300Mi\n", queue);
    assert!(found["size"].is_object(), "{found}");
    assert_eq!(found["size"], expected["size"]);
}

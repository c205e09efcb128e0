//! HPAs with the annotation `neap.dev/adopt`.

use serde_json::{Value, json};

use crate::command::{assert_fails, simulation};

const LOAD: &str = "--load generate:step,from=1,to=5,at=60s,for=5m,step=1s";

fn hpa(annotation: &str) -> Value {
    let disabled = json!({"selectPolicy": "Disabled"});
    let target = json!({"type": "AverageValue", "averageValue": "1"});
    json!({
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web", "annotations": {"neap.dev/adopt": annotation}},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            "maxReplicas": 10,
            "metrics": [{"type": "External", "external": {"metric": {"name": "jobs"}, "target": target}}],
            "behavior": {"scaleUp": disabled, "scaleDown": disabled},
        },
    })
}

#[test]
fn the_policies_of_the_annotation_apply() {
    let most = |annotation| simulation(&hpa(annotation), LOAD)["figures"]["most"].take();
    assert_eq!(most("scaleUp=Max,scaleDown=Max"), 5);
    assert_eq!(most("scaleUp=Disabled,scaleDown=Max"), 1);
    assert_fails(
        &hpa("true"),
        &format!("simulate {LOAD}"),
        "it must be scaleUp=POLICY",
    );
}

//! HPAs in the namespace `shop`.

use serde_json::{Value, json};

pub const BOTH_MAX: &str = "scaleUp=Max,scaleDown=Max";
pub const STANDBY: &str = "scaleUp=Max,scaleDown=Max,standby";

/// Returns an HPA for the Deployment of the same name, with the policies for scaling up and down.
pub fn hpa(name: &str, annotation: Option<&str>, [up, down]: [&str; 2]) -> Value {
    let annotations = annotation.map(|text| json!({"neap.dev/adopt": text}));
    json!({
        "metadata": {"namespace": "shop", "name": name, "uid": name, "resourceVersion": "1", "annotations": annotations},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}, "minReplicas": 1, "maxReplicas": 9,
            "behavior": {"scaleUp": {"selectPolicy": up}, "scaleDown": {"selectPolicy": down}},
        },
    })
}

pub fn adopted(name: &str) -> Value {
    hpa(name, Some(BOTH_MAX), ["Disabled"; 2])
}

/// Returns the HPA `web` with a standby, and this window for scaling up.
pub fn with_standby(seconds: i32) -> Value {
    let mut web = hpa("web", Some(STANDBY), ["Max", "Disabled"]);
    web["spec"]["behavior"]["scaleUp"]["stabilizationWindowSeconds"] = json!(seconds);
    web
}

/// Returns Flagger's copy of the HPA `web`, with this policy in both directions.
pub fn primary(policy: &str) -> Value {
    let mut copy = hpa("web-primary", None, [policy; 2]);
    copy["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "flagger.app/v1beta1", "kind": "Canary", "name": "web", "uid": "c"}]);
    copy
}

//! The findings for VerticalPodAutoscalers.

use super::{assert_clean, assert_finds, lint, object, outline};

const WEB: &str = "\
apiVersion: autoscaling.k8s.io/v1
kind: VerticalPodAutoscaler
metadata: {name: size}
spec:
  targetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  updatePolicy: {updateMode: Recreate}
  resourcePolicy:
    containerPolicies:
    - containerName: server
      minAllowed: {cpu: 100m, memory: 64Mi}
      maxAllowed: {cpu: 2, memory: 1Gi}
---
";

#[test]
fn mistakes_are_found_with_their_lines() {
    let pod = "{template: {spec: {containers: [{name: server}]}}}";
    let text = WEB.to_owned() + &object("apps/v1", "Deployment", "web", pod);
    assert_clean(&text);
    for (right, wrong, expected, remedy) in [
        (
            "k8s.io/v1",
            "k8s.io/v1beta2",
            "Error unknown-kind 1",
            "autoscaling.k8s.io/v1",
        ),
        ("Recreate", "Off", "Error wrong-type 6", "quotes: \"Off\""),
        ("Recreate", "Always", "Error invalid 6", "InPlaceOrRecreate"),
        (
            "Recreate",
            "Recreate, evictAfterOOMSeconds: 5",
            "Hint not-applied 6",
            "real VPA",
        ),
        (
            "Name: server",
            "Name: servr",
            "Warning no-container 9",
            "server?",
        ),
        (
            "Name: server",
            "Name: istio-proxy",
            "Hint no-container 9",
            "injected",
        ),
        ("64Mi", "64m", "Error invalid 10", "512Mi"),
        ("cpu: 2", "cpu: 50m", "Error invalid 11", "100m or more"),
        (
            "cpu: 2",
            "CPU: 2",
            "Warning unknown-resource 11",
            "cpu or memory",
        ),
    ] {
        assert_finds(&text.replace(right, wrong), expected, remedy);
    }
}

#[test]
fn only_one_object_resizes_a_target() {
    let second = WEB.replace("name: size", "name: other");
    let findings = lint(&[("a.yaml", &format!("{WEB}{second}"))]);
    assert_eq!(
        outline(&findings),
        ["Warning shared-target 5", "Warning shared-target 17"]
    );
    assert_clean(&format!("{WEB}{}", second.replace("Recreate", "'Off'")));
}

#[test]
fn other_kinds_of_the_group_are_passed_over() {
    assert_clean(&object(
        "autoscaling.k8s.io/v1",
        "VerticalPodAutoscalerCheckpoint",
        "web",
        "{}",
    ));
}

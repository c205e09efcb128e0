//! Tests of the values for production.

use k8s_openapi::api::core::v1::PodTemplateSpec;

use super::{dropped_fields, parse_and_serialize};
use crate::rendered::{find, helm, render_with_files};

#[test]
#[ignore = "needs helm: tests/run chart"]
fn coordinators_and_interceptors_have_to_spread_over_zones() {
    let files = ["charts/neap/values-production.yaml"];
    let objects = render_with_files(&helm(), &files, &["interceptor.enabled=true"]);
    for (kind, name) in [
        ("StatefulSet", "neap-coordinator"),
        ("Deployment", "neap-interceptor"),
    ] {
        let spec = &find(&objects, kind, name).unwrap()["spec"];
        assert_eq!(spec["replicas"], 3, "{name}");
        assert!(find(&objects, "PodDisruptionBudget", name).is_some());

        let pod = &spec["template"];
        let parsed = parse_and_serialize::<PodTemplateSpec>(pod);
        assert_eq!(dropped_fields(pod, &parsed, name), Vec::<String>::new());

        let constraints = pod["spec"]["topologySpreadConstraints"].as_array().unwrap();
        assert_eq!(constraints[0]["topologyKey"], "topology.kubernetes.io/zone");
        assert_eq!(constraints[0]["whenUnsatisfiable"], "DoNotSchedule");
        // A constraint that selects other pods is valid, but spreads nothing.
        for constraint in constraints {
            let selector = &constraint["labelSelector"]["matchLabels"];
            for (label, value) in selector.as_object().unwrap() {
                assert_eq!(&pod["metadata"]["labels"][label], value, "{name}");
            }
        }
    }
}

//! The goals that end when another autoscaler takes over.

use kube::api::ObjectMeta;
use neap_api::annotations::{MAX_LATENCY, MAX_WAIT};

/// Returns a warning for each goal of an object that `successor` is going to scale.
pub(crate) fn warnings(metadata: &ObjectMeta, successor: &str) -> Vec<String> {
    let keys = [
        MAX_LATENCY.text(metadata).and(Some(MAX_LATENCY.key)),
        MAX_WAIT.text(metadata).and(Some(MAX_WAIT.key)),
    ];
    let warning = |key: &str| {
        format!(
            "the goal {key} stops applying, because {successor} ignores it; check the target values in the manifest"
        )
    };
    keys.into_iter().flatten().map(warning).collect()
}

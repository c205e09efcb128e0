//! The phrases that KEDA's end-to-end tests look for in a refusal, so they must not change.
//!
//! They are quoted from KEDA (Copyright The KEDA Authors, Apache-2.0, kedacore/keda at commit 8b4f083ca8c8). The tests are
//! `scaled_object_validation` and `cloudevent_source`, in its folder `tests/internals`.

use std::fmt::Display;

pub(super) const INCLUDED_AND_EXCLUDED_TYPES: &str =
    "setting included types and excluded types at the same time is not supported";

/// Returns the message for a workload that has another owner. `owner_kind` is `hpa` or `ScaledObject`.
pub fn workload_is_managed(
    name: &str,
    kind: &impl Display,
    owner_kind: &str,
    owner: &str,
) -> String {
    format!(
        "the workload '{name}' of type '{kind}' is already managed by the {owner_kind} '{owner}'"
    )
}

pub(super) fn hpa_is_managed(name: &str, owner: &str) -> String {
    format!("the HPA '{name}' is already managed by the ScaledObject '{owner}'")
}

pub(super) fn request_is_missing(resource: &str, container: &str) -> String {
    format!(
        "the scaledobject has a {resource} trigger but the container {container} doesn't have the {resource} request defined"
    )
}

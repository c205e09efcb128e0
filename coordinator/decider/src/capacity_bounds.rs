//! Narrows the minimum and the maximum of a spec as a CapacityPolicy requires.

use std::borrow::Cow;

use neap_cluster::CapacityBounds;
use neap_engine::ScalingSpec;

/// Returns the spec to evaluate for a target with `current` replicas. Its range lies within that of `spec`.
pub(super) fn bounded_spec<'a>(
    spec: &'a ScalingSpec,
    bounds: Option<&CapacityBounds>,
    current: i32,
) -> Cow<'a, ScalingSpec> {
    let Some(bounds) = bounds else {
        return Cow::Borrowed(spec);
    };
    let replicas = |pods: u32| i32::try_from(pods).unwrap_or(i32::MAX);
    let mut spec = spec.clone();
    if let Some(max) = bounds.max {
        // A lack of nodes removes no replicas, and does not prevent an activation.
        let max = replicas(max).max(current).max(spec.hpa_min());
        spec.max_replicas = spec.max_replicas.min(max);
    }
    // The last pods of a target that was scaled to zero need no replacements.
    if let Some(min) = bounds.min.filter(|_| current > 0) {
        spec.min_replicas = replicas(min).min(spec.max_replicas).max(spec.min_replicas);
    }
    Cow::Owned(spec)
}

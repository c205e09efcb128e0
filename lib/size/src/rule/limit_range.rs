//! LimitRanges, which the API server enforces on resizes too.

use super::Size;
use crate::{PerResource, Requirements, Resource};

/// One item of a LimitRange.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LimitRange {
    /// Whether its type is `Pod`, and not `Container`.
    pub per_pod: bool,
    /// The smallest request.
    pub min: PerResource<Option<u64>>,
    /// The largest limit.
    pub max: PerResource<Option<u64>>,
    /// `maxLimitRequestRatio`, in thousandths.
    pub max_ratio: PerResource<Option<u64>>,
    /// `defaultRequest` and `default`.
    pub defaults: Size,
}

impl LimitRange {
    /// Returns whether the API server would add a default to a container of this size, with any resize of its pod.
    pub(super) fn would_complete(&self, size: &Size, resource: Resource) -> bool {
        let (own, default) = (size[resource], self.defaults[resource]);
        (own.request.is_none() && default.request.is_some())
            || (own.limit.is_none() && default.limit.is_some())
    }

    /// Returns the field that forbids the size of the container at `index`, in a pod with these `sizes`.
    pub fn violated(
        &self,
        sizes: &[Size],
        index: usize,
        resource: Resource,
    ) -> Option<&'static str> {
        let counted = if self.per_pod {
            sizes
        } else {
            &sizes[index..=index]
        };
        let sum = |value: fn(Requirements) -> Option<u64>| {
            let values = counted.iter().filter_map(|size| value(size[resource]));
            values.reduce(u64::saturating_add)
        };
        let request = sum(|of| of.request).unwrap_or(0);
        let limit = sum(|of| of.limit).unwrap_or(u64::MAX);
        let exceeds = |ratio| u128::from(limit) * 1000 > u128::from(request) * u128::from(ratio);

        if self.min[resource].is_some_and(|min| request.min(limit) < min) {
            Some("min")
        } else if self.max[resource].is_some_and(|max| request.max(limit) > max) {
            Some("max")
        } else if self.max_ratio[resource].is_some_and(exceeds) {
            Some("maxLimitRequestRatio")
        } else {
            None
        }
    }
}

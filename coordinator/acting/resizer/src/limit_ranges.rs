//! The LimitRanges of each namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use neap_kube_access::{DynamicWatch, Observed};
use neap_size::json::limit_range;
use neap_size::rule::LimitRange;
use neap_units::ObjectKey;

use crate::fields::items;

/// The API server enforces further items itself, like those that cannot be read.
const MAX_ITEMS: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct LimitRanges {
    ranges: BTreeMap<ObjectKey, Box<[LimitRange]>>,
    /// The namespaces whose watch is failing. `None` is the cluster-wide watch.
    failing: BTreeSet<Option<Arc<str>>>,
}

impl LimitRanges {
    pub(crate) fn observe(&mut self, watch: &DynamicWatch, observed: &Observed<'_>) {
        match observed {
            Observed::Applied(key, object) => {
                let ranges = items(&object.data["spec"]["limits"]).filter_map(limit_range);
                self.ranges
                    .insert(key.clone(), ranges.take(MAX_ITEMS).collect());
            }
            Observed::Deleted(key) => drop(self.ranges.remove(key)),
            Observed::Listed(is_kept) => self.ranges.retain(|key, _| is_kept(key)),
            Observed::Working | Observed::NotServed => drop(self.failing.remove(&watch.namespace)),
            Observed::Failed(_) => drop(self.failing.insert(watch.namespace.clone())),
        }
    }

    pub(crate) fn are_current(&self, namespace: &Arc<str>) -> bool {
        !self.failing.contains(&None) && !self.failing.contains(&Some(namespace.clone()))
    }

    pub(crate) fn of(&self, namespace: &Arc<str>) -> Vec<LimitRange> {
        let from = self.ranges.range(ObjectKey::new(namespace.clone(), "")..);
        let own = from.take_while(|(key, _)| key.namespace == *namespace);
        own.flat_map(|(_, ranges)| ranges.iter().copied())
            .take(MAX_ITEMS)
            .collect()
    }
}

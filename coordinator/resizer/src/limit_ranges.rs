//! The LimitRanges of each namespace.

use std::collections::BTreeMap;
use std::sync::Arc;

use neap_kube::Observed;
use neap_size::json::limit_range;
use neap_size::rule::LimitRange;
use neap_units::ObjectKey;

use crate::fields::items;

/// The API server enforces further items itself, like those that cannot be read.
const MAX_ITEMS: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct LimitRanges(BTreeMap<ObjectKey, Box<[LimitRange]>>);

impl LimitRanges {
    pub(crate) fn observe(&mut self, observed: &Observed<'_>) {
        match observed {
            Observed::Applied(key, object) => {
                let ranges = items(&object.data["spec"]["limits"]).filter_map(limit_range);
                self.0.insert(key.clone(), ranges.take(MAX_ITEMS).collect());
            }
            Observed::Deleted(key) => drop(self.0.remove(key)),
            Observed::Listed(is_kept) => self.0.retain(|key, _| is_kept(key)),
            Observed::Working | Observed::NotServed | Observed::Failed(_) => {}
        }
    }

    pub(crate) fn of(&self, namespace: &Arc<str>) -> Vec<LimitRange> {
        let from = self.0.range(ObjectKey::new(namespace.clone(), "")..);
        let own = from.take_while(|(key, _)| key.namespace == *namespace);
        own.flat_map(|(_, ranges)| ranges.iter().copied())
            .take(MAX_ITEMS)
            .collect()
    }
}

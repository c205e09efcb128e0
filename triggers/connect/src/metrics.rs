//! Counts reached limits, and failures that no poll reports.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

/// The names are literals, so there are few.
static LIMITS_REACHED: Mutex<BTreeMap<&'static str, u64>> = Mutex::new(BTreeMap::new());
static FAILED_RENEWALS: AtomicU64 = AtomicU64::new(0);

pub(crate) fn count_limit_reached(limit: &'static str) {
    *LIMITS_REACHED.lock().entry(limit).or_default() += 1;
}

pub(crate) fn count_failed_renewal() {
    FAILED_RENEWALS.fetch_add(1, Relaxed);
}

/// Exports the counters of all networks of this process.
#[derive(Clone, Copy, Debug)]
pub struct NetworkMetrics;

impl Collector for NetworkMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let mut reached = encoder.encode_descriptor(
            "neap_trigger_limit_reached",
            "Number of times that a namespace had used its share of the triggers' clients, pools, pauses or background tasks, by limit",
            None,
            MetricType::Counter,
        )?;
        for (limit, count) in LIMITS_REACHED.lock().iter() {
            reached
                .encode_family(&[("limit", *limit)])?
                .encode_counter::<NoLabelSet, _, u64>(count, None)?;
        }
        let mut failed = encoder.encode_descriptor(
            "neap_trigger_renewal_failures",
            "Number of failed renewals of credentials that were still valid",
            None,
            MetricType::Counter,
        )?;
        failed.encode_counter::<NoLabelSet, _, u64>(&FAILED_RENEWALS.load(Relaxed), None)
    }
}

/// Returns the value of the series whose line contains `part`.
#[cfg(test)]
pub(crate) fn exported(part: &str) -> u64 {
    let mut registry = prometheus_client::registry::Registry::default();
    registry.register_collector(Box::new(NetworkMetrics));
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    let line = text.lines().find(|line| line.contains(part)).unwrap();
    line.rsplit_once(' ').unwrap().1.parse().unwrap()
}

//! What `pod-metric` triggers need of the agents, and their queues.

use std::sync::Arc;

use neap_cluster::{ClusterCache, PodInfo};
use neap_signals::scrapes::{QueueReading, ScrapeSubscription};
use neap_triggers::Source;
use neap_units::QueueCounters;
use neap_units::clock::BootTime;

use super::target::Target;

/// Returns each `pod-metric` trigger of `target` with its pods.
pub(super) fn subscriptions(target: &Target, cache: &ClusterCache) -> Vec<ScrapeSubscription> {
    let triggers = target.compiled().into_iter();
    let triggers = triggers.flat_map(|compiled| compiled.triggers.iter().enumerate());
    let subscription = |(trigger, built): (usize, &neap_triggers::BuiltTrigger)| {
        let Source::PodMetric(metric) = &built.source else {
            return None;
        };
        let mut pods: Vec<Arc<PodInfo>> = match &metric.selector {
            Some(selector) => cache.pods_matching(&target.key.namespace, selector),
            None => target.pods.iter().map(|pod| pod.info.clone()).collect(),
        };
        pods.retain(|pod| pod.is_active());
        pods.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Some(ScrapeSubscription {
            trigger,
            metric: metric.clone(),
            pods: pods.into(),
        })
    };
    triggers.filter_map(subscription).collect()
}

/// Adds up the rate of finished requests. A sum of the pods' own totals would jump whenever a pod comes or goes.
#[derive(Debug, Default)]
pub(super) struct QueueTotals {
    at: Option<BootTime>,
    completed: f64,
    arrived: u64,
}

impl QueueTotals {
    /// Returns the counters of the queue after a reading that was taken at `at`.
    pub(super) fn advance(&mut self, queue: &QueueReading, at: BootTime) -> QueueCounters {
        let seconds = self.at.replace(at).map(|last| at.since(last).as_secs_f64());
        self.completed += queue.completed * seconds.unwrap_or(0.0);
        // The conversions saturate.
        let (completed, waiting) = (self.completed as u64, queue.waiting.round() as u64);
        // The rate lags behind the queue, so their sum can fall for a moment.
        self.arrived = self.arrived.max(completed.saturating_add(waiting));
        QueueCounters::Shared {
            arrived: self.arrived,
            completed,
            waiting,
            in_flight: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_arrived_is_finished_or_waits_and_never_falls() {
        let mut totals = QueueTotals::default();
        let mut advance = |second: i64, waiting, completed| {
            let queue = QueueReading {
                waiting,
                completed,
                is_complete: true,
            };
            match totals.advance(&queue, BootTime::from_micros(second * 1_000_000)) {
                QueueCounters::Shared {
                    arrived, completed, ..
                } => (arrived, completed),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(advance(10, 20.0, 5.0), (20, 0));
        assert_eq!(advance(12, 30.0, 5.0), (40, 10));
        assert_eq!(advance(13, 0.0, 10.0), (40, 20));
        assert_eq!(advance(16, 0.0, 10.0), (50, 50));
    }
}

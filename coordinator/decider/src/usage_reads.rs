//! Reads `metrics.k8s.io` for the targets whose pods need it. Only the leader does, because its evaluations start the reads.

use std::time::Duration;

use neap_cluster::{PodUsage, Selector, UsageError};
use neap_reporting::metrics::ResultLabel;
use neap_units::clock::BootTime;
use neap_units::{ObjectKey, PodUid};

use super::api_usage::{ApiUsage, Read};
use super::decider::{Decider, TaskResult};

/// Maximum number of concurrent reads. One namespace has at most half of them.
pub(super) const USAGE_READ_SLOTS: usize = 16;
/// A read keeps its slot at least for this long. That limits the rate if many targets are due at once, as after an election.
const MIN_SLOT_TIME: Duration = Duration::from_millis(100);

impl Decider {
    /// Records which pods of a target no agent measures. Queues a read if one is due, and schedules the evaluation at which
    /// the next one is, or a value becomes outdated.
    pub(super) fn follow_unmeasured_pods(
        &mut self,
        key: &ObjectKey,
        pods: Vec<PodUid>,
        now: BootTime,
    ) {
        let Some(target) = self.targets.get_mut(key) else {
            return;
        };
        if self.parts.usage.is_none() || (pods.is_empty() && target.api_usage.is_none()) {
            return;
        }
        let usage = (target.api_usage).get_or_insert_with(|| Box::new(ApiUsage::new(now)));
        usage.set_unmeasured(pods, now);
        if usage.is_unused(now) {
            target.api_usage = None;
            return;
        }
        if usage.next_read().is_some_and(|at| at <= now) {
            usage.read = Read::Queued;
            self.usage_reads.push(&key.namespace, key.clone());
        }
        for at in usage
            .next_read()
            .into_iter()
            .chain(usage.next_outdated(now))
        {
            self.schedule.schedule_by(key, at);
        }
        self.start_usage_reads();
    }

    pub(super) fn on_usage_read(
        &mut self,
        key: &ObjectKey,
        result: Result<Vec<PodUsage>, UsageError>,
    ) {
        let reads = &self.parts.metrics.metrics_api_reads;
        reads.get_or_create(&ResultLabel::new(result.is_ok())).inc();
        if let Some(target) = self.targets.get_mut(key)
            && let Some(usage) = &mut target.api_usage
            && usage.read == Read::Running
        {
            let pods = target.pods.iter().map(|pod| &*pod.info);
            usage.receive(result, pods, self.parts.clock.as_ref());
            self.schedule_evaluation(key);
        }
    }

    /// Passes the slot of a read on.
    pub(super) fn end_usage_read(&mut self, key: &ObjectKey) {
        self.usage_reads.free_slot(&key.namespace);
        self.start_usage_reads();
    }

    /// Starts queued reads while there are free slots.
    fn start_usage_reads(&mut self) {
        while let Some((namespace, key)) = self.usage_reads.take_slot() {
            let (Some(selector), Some(reader)) =
                (self.begin_usage_read(&key), self.parts.usage.clone())
            else {
                self.usage_reads.free_slot(&namespace);
                continue;
            };
            let clock = &self.parts.clock;
            let slot_time = clock.sleep_until(clock.boottime() + MIN_SLOT_TIME);
            let reading = async move {
                let result = reader.pod_usage(&namespace, &selector).await;
                slot_time.await;
                result
            };
            self.spawn("usage read", self.stop.clone(), reading, |result| {
                let result =
                    result.unwrap_or_else(|panic| Err(UsageError::Unavailable(panic.to_string())));
                TaskResult::UsageRead { key, result }
            });
        }
        let waiting = i64::try_from(self.usage_reads.waiting()).unwrap_or(i64::MAX);
        self.parts.metrics.metrics_api_reads_waiting.set(waiting);
    }

    /// Returns the selector of a target's pods. `None` if it no longer waits for a read: it was deleted, its agents are back,
    /// or this replica has stopped leading.
    fn begin_usage_read(&mut self, key: &ObjectKey) -> Option<Selector> {
        let target = self.targets.get_mut(key)?;
        let mut usage = target
            .api_usage
            .take_if(|usage| usage.read == Read::Queued)?;
        // Without a selector the target has no pods, and needs no state.
        let selector = target.workload.as_ref()?.selector.clone().ok().flatten()?;
        usage.read = Read::Running;
        target.api_usage = Some(usage);
        Some(selector)
    }
}

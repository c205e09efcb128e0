//! Reads `metrics.k8s.io` for the targets whose pods need it. Only the leader does, because its evaluations start the reads.

use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{FairQueue, PodUsage, Selector, UsageError};
use neap_reporting::metrics::ResultLabel;
use neap_units::clock::BootTime;
use neap_units::{ObjectKey, PodUid};

use super::api_usage::{ApiUsage, Read};
use super::context::Context;
use super::target::Target;
use super::target_set::TargetSet;
use super::tasks::TaskResult;

/// Maximum number of concurrent reads. One namespace has at most half of them.
const USAGE_READ_SLOTS: usize = 16;
/// A read keeps its slot at least for this long. That limits the rate if many targets are due at once, as after an election.
const MIN_SLOT_TIME: Duration = Duration::from_millis(100);

/// Queues the reads and starts them.
pub(super) struct UsageReads {
    /// The targets that wait, by namespace.
    queue: FairQueue<Arc<str>, ObjectKey>,
}

impl UsageReads {
    pub(super) fn new() -> Self {
        Self {
            queue: FairQueue::new(USAGE_READ_SLOTS),
        }
    }

    /// Records which pods of a target no agent measures. Queues a read if one is due, and schedules the evaluation at which
    /// the next one is, or a value becomes outdated.
    pub(super) fn follow_unmeasured_pods(
        &mut self,
        key: &ObjectKey,
        pods: Vec<PodUid>,
        now: BootTime,
        targets: &mut TargetSet,
        context: &mut Context,
    ) {
        let Some(target) = targets.get_mut(key) else {
            return;
        };
        if context.parts.usage.is_none() || (pods.is_empty() && target.api_usage.is_none()) {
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
            self.queue.push(&key.namespace, key.clone());
        }
        for at in usage
            .next_read()
            .into_iter()
            .chain(usage.next_outdated(now))
        {
            context.schedule.schedule_by(key, at);
        }
        self.start_reads(targets, context);
    }

    /// Passes the slot of a read on.
    pub(super) fn end_read(&mut self, key: &ObjectKey, targets: &mut TargetSet, context: &Context) {
        self.queue.free_slot(&key.namespace);
        self.start_reads(targets, context);
    }

    /// Starts queued reads while there are free slots.
    fn start_reads(&mut self, targets: &mut TargetSet, context: &Context) {
        while let Some((namespace, key)) = self.queue.take_slot() {
            let (Some(selector), Some(reader)) = (
                targets.get_mut(&key).and_then(begin_read),
                context.parts.usage.clone(),
            ) else {
                self.queue.free_slot(&namespace);
                continue;
            };
            let clock = &context.parts.clock;
            let slot_time = clock.sleep_until(clock.boottime() + MIN_SLOT_TIME);
            let reading = async move {
                let result = reader.pod_usage(&namespace, &selector).await;
                slot_time.await;
                result
            };
            context.tasks.spawn(
                "usage read",
                context.tasks.cancellation(),
                reading,
                |result| {
                    let result = result
                        .unwrap_or_else(|panic| Err(UsageError::Unavailable(panic.to_string())));
                    TaskResult::UsageRead { key, result }
                },
            );
        }
        let waiting = i64::try_from(self.queue.waiting()).unwrap_or(i64::MAX);
        context.parts.metrics.metrics_api_reads_waiting.set(waiting);
    }
}

/// Processes the result of a read. `target` is the one that has its key now.
pub(super) fn on_usage_read(
    target: Option<&mut Target>,
    result: Result<Vec<PodUsage>, UsageError>,
    context: &mut Context,
) {
    let reads = &context.parts.metrics.metrics_api_reads;
    reads.get_or_create(&ResultLabel::new(result.is_ok())).inc();
    if let Some(target) = target
        && let Some(usage) = &mut target.api_usage
        && usage.read == Read::Running
    {
        let pods = target.pods.iter().map(|pod| &*pod.info);
        usage.receive(result, pods, context.parts.clock.as_ref());
        context.schedule_evaluation(target);
    }
}

/// Returns the selector of a target's pods. `None` if it no longer waits for a read: it was deleted, its agents are back,
/// or this replica has stopped leading.
fn begin_read(target: &mut Target) -> Option<Selector> {
    let mut usage = target
        .api_usage
        .take_if(|usage| usage.read == Read::Queued)?;
    // Without a selector the target has no pods, and needs no state.
    let selector = target.workload.as_ref()?.selector.clone().ok().flatten()?;
    usage.read = Read::Running;
    target.api_usage = Some(usage);
    Some(selector)
}

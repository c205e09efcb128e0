//! Sends the changes of companions: one at a time for each target, and more slowly if the same one is needed again.

use std::time::Duration;

use neap_cluster::{ClusterCache, CompanionManifest, StatusWriter};
use neap_consensus::LeaderId;
use neap_limits::{Backoff, FairSlots};
use neap_tasks::Panic;
use neap_units::clock::BootTime;

use super::manifest::manifest;
use super::plan::next_change;
use crate::context::Context;
use crate::context::tasks::{CompanionOutcome, TaskResult};
use crate::target::Target;
use crate::target::companion_state::{Attempts, Change};

/// Maximum number of concurrent requests. At most one for each target waits.
const SLOTS: usize = 8;
/// The delay also applies after a success, because a webhook or another controller may undo the change.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(120));
/// The backoff starts over if the same change is not needed for this long after its delay.
const SETTLED_AFTER: Duration = Duration::from_secs(30);
/// Fewer attempts may be conflicts with the HPA controller, which writes the status.
const PERSISTENT_ATTEMPTS: u32 = 5;
/// Time for which a ScaledObject goes without a companion that could not be corrected.
const SUSPENSION: Duration = Duration::from_secs(300);
const EVENT_REASON: &str = "HPAWritesFailing";

/// Starts the changes of all targets.
pub(crate) struct CompanionWriter {
    slots: FairSlots,
}

impl CompanionWriter {
    pub(crate) fn new() -> Self {
        Self {
            slots: FairSlots::new(SLOTS),
        }
    }

    /// Starts the change that is due after an evaluation, if any. Its result is for [`on_written`].
    pub(crate) fn update(
        &self,
        target: &mut Target,
        leader: LeaderId,
        now: BootTime,
        context: &mut Context,
    ) {
        let desired = target.companion.desired.take();
        if desired.is_none() || !target.owner.is_neap() {
            target.forget_waiting_start();
        }
        // Evaluate the target again when its companion has to change without any event. Its bounds can be narrowed once
        // earlier scale writes can no longer be applied, and it is created again when its suspension ends.
        let writes_end = target.writes.throttle.earlier_writes_end();
        let narrows_at = writes_end.filter(|_| !target.companion.observed.is_empty());
        let deadlines = narrows_at
            .into_iter()
            .chain(target.companion.suspended_until);
        if let Some(at) = deadlines.filter(|at| *at > now).min() {
            context.schedule.schedule_by(&target.key, at);
        }
        let Some(change) = next_change(target, desired, &context.parts.settings, now) else {
            return;
        };
        let mut count = 0;
        if let Some(last) = &target.companion.attempts {
            let Some(next_at) = last.next_at else { return };
            if last.change == change && now < next_at + SETTLED_AFTER {
                if now < next_at {
                    return context.schedule.schedule_by(&target.key, next_at);
                }
                count = last.count;
            }
        }
        if let Change::Write {
            replaced: Some(hpa),
            ..
        } = &change
            && count >= PERSISTENT_ATTEMPTS
            && !hpa.bounds.allows(desired.unwrap_or(target.replicas()))
        {
            return suspend(target, &hpa.name, now, context);
        }
        self.send(target, change, count + 1, leader, context);
    }

    fn send(
        &self,
        target: &mut Target,
        change: Change,
        count: u32,
        leader: LeaderId,
        context: &Context,
    ) {
        let mut written = None;
        if let Change::Write { bounds, .. } = &change {
            let Some(manifest) = manifest(target, *bounds) else {
                return;
            };
            written = Some(manifest);
            target.companion.enforced.on_sent(*bounds);
        }
        target.companion.attempts = Some(Box::new(Attempts {
            change: change.clone(),
            count,
            next_at: None,
        }));
        let (key, owner, slots) = (target.key.clone(), target.owner.clone(), self.slots.clone());
        let (cache, writer) = (
            context.parts.cache.clone(),
            context.parts.status_writer.clone(),
        );
        let in_slot = async move {
            let _slot = slots.acquire(&key.namespace).await;
            if cache.scaled_object(&key).is_none() || cache.owner(&key) != owner {
                return CompanionOutcome::Abandoned;
            }
            request(&key.namespace, &change, written.as_ref(), &cache, &*writer).await
        };
        let consensus = context.parts.consensus.clone();
        let under_lease = async move {
            let outcome = consensus.under_lease(leader, Box::pin(in_slot)).await;
            outcome.unwrap_or(CompanionOutcome::Abandoned)
        };
        let key = target.key.clone();
        let finished = |result: Result<_, Panic>| TaskResult::CompanionWritten {
            key,
            result: result.unwrap_or_else(|panic| CompanionOutcome::Failed(panic.to_string())),
        };
        let tasks = &context.tasks;
        tasks.spawn("companion", tasks.cancellation(), under_lease, finished);
    }
}

/// Sends nothing if the HPA has changed since the plan. That change causes another evaluation.
async fn request(
    namespace: &str,
    change: &Change,
    written: Option<&CompanionManifest>,
    cache: &ClusterCache,
    writer: &dyn StatusWriter,
) -> CompanionOutcome {
    let existing = match change {
        Change::Delete(hpa) => Some(hpa),
        Change::Write { replaced, .. } => replaced.as_ref(),
    };
    let version = existing.and_then(|hpa| cache.version_of_companion(hpa));
    let answer = match (written, version.as_ref()) {
        (Some(manifest), version) if version.is_some() == existing.is_some() => {
            writer.write_companion(namespace, manifest, version).await
        }
        (None, Some(version)) => writer.remove_hpa(namespace, version).await,
        _ => return CompanionOutcome::Abandoned,
    };
    match answer {
        Ok(()) => CompanionOutcome::Applied,
        Err(error) => CompanionOutcome::Failed(error.to_string()),
    }
}

/// Gives up the companion `name` for a while. Scaling matters more than its display.
fn suspend(target: &mut Target, name: &str, now: BootTime, context: &mut Context) {
    target.companion.suspended_until = Some(now + SUSPENSION);
    context.schedule.schedule_by(&target.key, now);
    let seconds = SUSPENSION.as_secs();
    let note = format!(
        "the HPA '{name}' hinders scaling, and changes of it fail or are undone; Neap deletes it for {seconds} s"
    );
    warn(target, note, context);
}

/// Processes the result of a change.
pub(crate) fn on_written(target: &mut Target, outcome: CompanionOutcome, context: &mut Context) {
    let now = context.parts.clock.boottime();
    target.companion.enforced.on_answered(now);
    context.schedule_evaluation(target);
    let Some(attempts) = &mut target.companion.attempts else {
        return;
    };
    attempts.next_at = Some(now + BACKOFF.doubled(attempts.count.saturating_sub(1)));
    let error = match outcome {
        CompanionOutcome::Applied => None,
        CompanionOutcome::Failed(error) => Some(error),
        CompanionOutcome::Abandoned => {
            attempts.count = attempts.count.saturating_sub(1);
            return;
        }
    };
    if let (None, Change::Write { digest, .. }) = (&error, &attempts.change)
        && let Some(wanted) = &mut target.companion.wanted
        && wanted.digest == *digest
    {
        // What remains of the former labels and annotations counts as added by others.
        wanted.former = None;
    }
    if attempts.count.is_multiple_of(PERSISTENT_ATTEMPTS) {
        let error = error.unwrap_or_else(|| {
            "a finalizer, a webhook or another client keeps the change from lasting".to_owned()
        });
        let note = match &attempts.change {
            Change::Delete(hpa) => format!(
                "cannot delete the HPA '{}', whose bounds limit the replicas until you delete it: {error}",
                hpa.name
            ),
            Change::Write { .. } => format!("cannot write the HPA of the ScaledObject: {error}"),
        };
        warn(target, note, context);
    }
}

fn warn(target: &Target, note: String, context: &Context) {
    tracing::warn!(target = %target.key, "{note}");
    let event = target.warning(EVENT_REASON, note);
    context.parts.status_reporter.record_event(event);
}

//! The decider's event loop. It passes each event to one of its parts, and keeps the order of commit and write.

#[cfg(test)]
mod busy_pods_test;
#[cfg(test)]
mod companion_test;
#[cfg(test)]
mod compilation_test;
#[cfg(test)]
mod engine_inputs_test;
#[cfg(test)]
mod evaluation_test;
#[cfg(test)]
mod fake_cluster;
#[cfg(test)]
mod fake_sinks;
#[cfg(test)]
pub(super) mod isolation_test;
#[cfg(test)]
mod leadership_formats_test;
#[cfg(test)]
pub(super) mod leadership_test;
#[cfg(test)]
mod queue_goal_test;
#[cfg(test)]
mod readings_test;
#[cfg(test)]
mod syncs_test;
#[cfg(test)]
mod usage_reads_test;

use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{ChangeReceiver, ChangeSet};
use neap_consensus::{LeaderId, Leadership, ProposeError};
use neap_signals::SamplingPlan;
use neap_triggers::TriggerContext;
use neap_units::ObjectKey;
use neap_units::clock::BootTime;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::companion::{self, CompanionWriter};
use crate::context::scale_up_priority::ScaleUpPriority;
use crate::context::schedule::EvaluationSchedule;
use crate::context::tasks::{TaskResult, Tasks};
use crate::context::{Context, DeciderParts, LeaderTerm, has_keda_metrics};
use crate::evaluation::Evaluator;
use crate::groups::GroupController;
use crate::log::decision_table::{RecordChange, TargetRecord};
use crate::scale_client::{SLOTS_OF_NAMESPACE, ScaleClient};
use crate::update::compilation::Compiler;
use crate::update::target_set::TargetSet;
use crate::update::usage_reads;
use crate::write::cleanup;
use crate::write::commit::Committer;
use crate::write::recording::record_unwritten;
use crate::write::scale_writes::{self, PlannedWrite, ScaleWriter};

/// Minimum time between two evaluations for which only the usage of pods has changed. It is averaged over many seconds, and
/// each node of a target reports it once a second.
const USAGE_INTERVAL: Duration = Duration::from_millis(500);
/// The same for the metrics that pods expose.
const SCRAPE_INTERVAL: Duration = Duration::from_millis(100);
/// From this number of targets on, these times are twice as long. Observed HPAs do not count.
const MANY_TARGETS: usize = 5_000;
/// Evaluations leave the thread to other tasks after this time. With a low CPU limit, the writes and watches have no other.
const MAX_TURN: Duration = Duration::from_millis(10);
/// Sleep time when nothing is scheduled.
const IDLE_SLEEP: Duration = Duration::from_secs(3_600);
/// Delay before a failed commit or an unsent write is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Interval at which a leader without a lease checks for one.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// After this time without a tenure, a leader waits for agents and interceptors as after its election. They report only to
/// a leader that has one.
const LONG_LAPSE: Duration = Duration::from_secs(5);

/// Decides the replicas of all targets. See [`Decider::run`].
pub struct Decider {
    context: Context,
    targets: TargetSet,
    evaluator: Evaluator,
    committer: Committer,
    writer: ScaleWriter,
    companions: CompanionWriter,
    task_results: mpsc::Receiver<TaskResult>,
    stop: CancellationToken,
    /// A leader without a lease checks for one again at this time.
    next_lease_check: BootTime,
    /// Since when this leader has had no tenure.
    lapsed_at: Option<BootTime>,
}

impl Decider {
    /// Creates a decider. It does nothing until [`run`](Self::run).
    pub fn new(
        parts: DeciderParts,
        trigger_context: TriggerContext,
        stop: CancellationToken,
    ) -> Self {
        let (tasks, task_results) = Tasks::new(stop.clone());
        let now = parts.clock.boottime();
        let client = ScaleClient::new(
            parts.scaler.clone(),
            parts.consensus.clone(),
            parts.clock.clone(),
        );
        Self {
            context: Context {
                parts,
                term: None,
                cache_synced: false,
                schedule: EvaluationSchedule::default(),
                priority: ScaleUpPriority::default(),
                tasks,
            },
            targets: TargetSet::new(Compiler::new(trigger_context)),
            evaluator: Evaluator::new(client.clone()),
            committer: Committer::new(now),
            writer: ScaleWriter::new(client),
            companions: CompanionWriter::new(),
            task_results,
            stop,
            next_lease_check: now,
            lapsed_at: None,
        }
    }

    /// Returns the signals that the agents have to report. Every replica publishes the same ones.
    pub fn signal_requests(&self) -> Arc<SamplingPlan> {
        self.targets.compiler.signal_requests.published()
    }

    /// Returns the controller of groups, which shares the limits on scale writes. Only one may run.
    pub fn group_controller(&self) -> GroupController {
        GroupController::new(&self.context.parts, &self.evaluator.client)
    }

    /// Runs until stopped. Every replica keeps its targets up to date. Only the leader evaluates them.
    pub async fn run(mut self) {
        let mut changes = self.context.parts.cache.subscribe();
        let mut sync_status = self.context.parts.cache.sync_status();
        let mut leadership = self.context.parts.consensus.leadership();
        // Processes the current leadership first.
        leadership.mark_changed();
        let stop = self.stop.clone();
        loop {
            let wakeup = self.next_wakeup();
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                changed = leadership.changed() => match changed {
                    Ok(()) => {
                        let current = leadership.borrow_and_update().clone();
                        self.on_leadership_change(&current);
                    }
                    // Consensus has stopped for good. The service ends the process.
                    Err(_) => break,
                },
                Some(result) = self.task_results.recv() => self.on_task_result(result),
                batch = changes.recv() => self.on_cluster_changes(batch),
                Some(event) = self.context.parts.poll_events.recv() => {
                    self.targets.on_poll_event(event, &mut self.context);
                }
                () = self.context.parts.store.changed_targets().wait() => self.on_signal_changes(),
                Ok(()) = sync_status.changed(), if !self.context.cache_synced => {}
                () = self.context.parts.clock.sleep_until(wakeup) => {}
            }
            // Checked before the pending changes are processed, so that these include every listed object.
            let is_newly_synced =
                !self.context.cache_synced && self.context.parts.cache.is_synced();
            self.context.cache_synced |= is_newly_synced;
            self.process_pending(&mut changes, &mut leadership);
            if is_newly_synced {
                self.targets.compile_after_listing(&mut self.context);
                // A sleeping member would otherwise be raised to its minimum.
                let parts = &self.context.parts;
                parts.cache.wait_for_groups(parts.clock.as_ref()).await;
            }
            self.targets.compiler.signal_requests.publish();
            if self.context.cache_synced {
                self.remove_orphaned_records();
                self.evaluate_due_targets().await;
                self.evaluate_observed_hpas().await;
            }
        }
        // Closes the channel first: a task that waits for space in it would never end.
        self.task_results.close();
        self.context.tasks.wait().await;
    }

    /// Processes everything that is already queued, so that one evaluation covers it.
    fn process_pending(
        &mut self,
        changes: &mut ChangeReceiver,
        leadership: &mut watch::Receiver<Leadership>,
    ) {
        if leadership.has_changed().unwrap_or(false) {
            let current = leadership.borrow_and_update().clone();
            self.on_leadership_change(&current);
        }
        let batch = changes.drain();
        self.on_cluster_changes(batch);
        while let Ok(result) = self.task_results.try_recv() {
            self.on_task_result(result);
        }
        while let Ok(event) = self.context.parts.poll_events.try_recv() {
            self.targets.on_poll_event(event, &mut self.context);
        }
        self.on_signal_changes();
    }

    /// Returns when the event loop has to continue even if no event arrives.
    fn next_wakeup(&self) -> BootTime {
        let idle_until = self.context.parts.clock.boottime() + IDLE_SLEEP;
        if self.context.term.is_none() || !self.context.cache_synced {
            return idle_until;
        }
        let next_evaluation = self.context.schedule.next_due().unwrap_or(idle_until);
        next_evaluation
            .min(self.context.schedule.next_observed().unwrap_or(idle_until))
            .min(self.committer.due_at(&self.context))
            // Without a lease, nothing can be evaluated or committed.
            .max(self.next_lease_check)
    }

    fn on_leadership_change(&mut self, leadership: &Leadership) {
        let former = self.context.term.map(|term| term.id);
        match leadership.own().map(|leader| leader.id) {
            current if current == former => {}
            Some(id) => self.start_leading(id),
            None => self.stop_leading(),
        }
    }

    fn start_leading(&mut self, id: LeaderId) {
        let parts = &mut self.context.parts;
        let now = parts.clock.boottime();
        // After a restart of this replica alone, the difference between two nodes' wall clocks would pass for an outage.
        let outage_until = parts.log_opened.outage_until.unwrap_or(now);
        parts.log_opened.outage_until = (!parts.consensus.has_followed()).then_some(outage_until);
        let clock = self.context.resume_decision_clock();
        let term = LeaderTerm { id, clock };
        self.context.term = Some(term);
        let store = &self.context.parts.store;
        store.begin_leadership(now);
        store.requests().forget_requests_before(id.term, now);
        self.committer = Committer::for_term(now);
        self.context.cancel_evaluations();
        self.targets
            .start_term(&term, now, &self.committer, &mut self.context);
        if self.targets.len() > SLOTS_OF_NAMESPACE + self.context.schedule.observed_count() {
            // The former leader may have left one. That shows only when the first readings arrive.
            let namespaces = self.targets.iter().map(|target| &target.key.namespace);
            self.context.record_backlog(namespaces);
        }
        self.context.parts.status_reporter.set_leading(true);
        tracing::info!(leader = %id, targets = self.targets.len(), "started leading");
    }

    fn stop_leading(&mut self) {
        if let Some(term) = self.context.term.take() {
            tracing::info!(leader = %term.id, "stopped leading");
        }
        self.context.cancel_evaluations();
        self.committer.end_term();
        self.targets.end_term();
        self.context.parts.cache.clear_group_demands();
        self.context.parts.store.trigger_values().clear();
        self.context.parts.status_reporter.set_leading(false);
    }

    fn on_cluster_changes(&mut self, changes: Vec<(ObjectKey, ChangeSet)>) {
        self.targets
            .on_cluster_changes(changes, &mut self.committer, &mut self.context);
    }

    fn on_signal_changes(&mut self) {
        let observed = self.context.schedule.observed_count();
        let factor = if self.targets.len() < MANY_TARGETS + observed {
            1
        } else {
            2
        };
        for (key, signals) in self.context.parts.store.changed_targets().drain() {
            let interval = if signals.is_usage() {
                factor * USAGE_INTERVAL
            } else if signals.is_usage_or_scrapes() {
                factor * SCRAPE_INTERVAL
            } else {
                self.context.parts.settings.coalesce
            };
            if let Some(target) = self.targets.get(&key) {
                self.context.schedule_evaluation_after(target, interval);
                self.context
                    .parts
                    .store
                    .changed_targets()
                    .mute(key, signals);
            }
        }
    }

    fn on_task_result(&mut self, result: TaskResult) {
        const TASK: &str = "result of a task";
        let key = &result.key().clone();
        let (targets, context) = (&mut self.targets, &mut self.context);
        match result {
            TaskResult::ReferencesRead {
                compile_id,
                object,
                result,
                ..
            } => {
                targets.update(TASK, key, context, |target, compiler, context| {
                    compiler.on_references_read(target, compile_id, &object, result, context);
                });
            }
            TaskResult::RetryReferences { compile_id, .. } => {
                targets.update(TASK, key, context, |target, compiler, context| {
                    compiler.retry_references(target, compile_id, context);
                });
            }
            TaskResult::WriteFinished(write) => {
                self.writer.advance_backlog(&write, context);
                let committer = &mut self.committer;
                targets.isolate(TASK, key, context, |targets, context| {
                    let target = targets.get_mut(key);
                    scale_writes::on_write_finished(target, *write, committer, context);
                });
            }
            TaskResult::MetricsRead { lane, answer, .. } => {
                targets.isolate(TASK, key, context, |targets, context| {
                    usage_reads::on_answer(targets.get_mut(key), lane, answer, context);
                });
                // Also after a panic, because other targets wait for the slot.
                self.evaluator
                    .usage_reads
                    .end_read(lane, key, targets, context);
            }
            TaskResult::CompanionWritten { result, .. } => {
                targets.update(TASK, key, context, |target, _, context| {
                    companion::on_written(target, result, context);
                });
            }
            TaskResult::CleanupFinished {
                cleanup, result, ..
            } => {
                targets.update(TASK, key, context, |target, _, context| {
                    cleanup::on_finished(target, &cleanup, result, context);
                });
            }
        }
    }

    fn remove_orphaned_records(&mut self) {
        let has_target = |key: &ObjectKey| self.targets.get(key).is_some();
        self.committer
            .remove_orphaned_records(has_target, &self.context);
    }

    /// Evaluates the targets that are due, if this replica leads and holds a valid lease.
    async fn evaluate_due_targets(&mut self) {
        let Some(term) = self.context.term else {
            return;
        };
        let now = self.context.parts.clock.boottime();
        if !self.holds_lease(&term) {
            self.next_lease_check = now + LEASE_CHECK_INTERVAL;
            if self.context.parts.consensus.tenure() != Some(term.id) {
                self.lapsed_at.get_or_insert(now);
            }
            return;
        }
        let lapsed_at = self.lapsed_at.take();
        if lapsed_at.is_some_and(|at| now.since(at) >= LONG_LAPSE) {
            self.context.parts.store.begin_leadership(now);
            // That has dropped the served values, and only an evaluation brings them back.
            for target in self.targets.iter() {
                self.context.schedule.schedule_by(&target.key, now);
            }
        }
        let writes = self.evaluate_batch(&term, now).await;
        if writes.is_empty() && now < self.committer.due_at(&self.context) {
            return;
        }
        self.commit_and_write(writes, &term, now).await;
    }

    /// Evaluates all targets whose inputs have changed and a slice of the deadlines, so that one commit covers them.
    /// Returns the writes that need it.
    async fn evaluate_batch(&mut self, term: &LeaderTerm, now: BootTime) -> Vec<PlannedWrite> {
        let delay = self.context.schedule.delay(now);
        let mut writes = Vec::new();
        // The namespace of each scale-up. They are recorded once per turn, because that copies the set of namespaces.
        let (mut rising, mut recorded) = (Vec::new(), 0_usize);
        let mut record_backlog = |rising: &[Arc<str>], context: &mut Context| {
            if rising.len() > SLOTS_OF_NAMESPACE {
                context.record_backlog(&rising[recorded..]);
                recorded = rising.len();
            }
        };
        let mut turn_end = now + MAX_TURN;
        let mut due = self.context.schedule.take_due(now).into_iter();
        for key in due.by_ref() {
            if has_keda_metrics(&key) {
                self.context.parts.metrics.compat.record_delay(&key, delay);
            }
            if let Some(write) = self.evaluate_target(&key, term, now) {
                if write.to > write.from {
                    rising.push(key.namespace.clone());
                }
                if self.committer.reuse_commit(&key, write.from, write.to) {
                    // Current readings confirm it. After another slow commit, it would be outdated again.
                    self.apply_states(std::slice::from_ref(&write));
                    self.send_write(&write, term);
                } else {
                    writes.push(write);
                }
            }
            if self.context.parts.clock.boottime() >= turn_end {
                record_backlog(&rising, &mut self.context);
                tokio::task::yield_now().await;
                if !self.holds_lease(term) {
                    break;
                }
                turn_end = self.context.parts.clock.boottime() + MAX_TURN;
            }
        }
        record_backlog(&rising, &mut self.context);
        for key in due {
            self.context.schedule.schedule_by(&key, now - delay);
        }
        writes
    }

    /// Evaluates one batch of observed HPAs. No write follows from that.
    async fn evaluate_observed_hpas(&mut self) {
        let now = self.context.parts.clock.boottime();
        if self
            .context
            .schedule
            .next_observed()
            .is_none_or(|at| at > now)
        {
            return;
        }
        // The task of a write that was just sent may be waiting for this thread.
        tokio::task::yield_now().await;
        let Some(term) = self.context.term.filter(|term| self.holds_lease(term)) else {
            return;
        };
        let now = self.context.parts.clock.boottime();
        for key in self.context.schedule.take_observed(now) {
            self.evaluate_target(&key, &term, now);
        }
    }

    /// Evaluates one target and returns the scale write that follows, if any.
    fn evaluate_target(
        &mut self,
        key: &ObjectKey,
        term: &LeaderTerm,
        now: BootTime,
    ) -> Option<PlannedWrite> {
        let (targets, committer, context) =
            (&mut self.targets, &mut self.committer, &mut self.context);
        context.parts.store.changed_targets().unmute(key);
        let evaluated = neap_tasks::isolate("evaluation", || {
            let write = self
                .evaluator
                .evaluate(key, term, now, targets, committer, context);
            self.companions
                .update(targets.get_mut(key)?, term.id, now, context);
            write
        });
        evaluated.unwrap_or_else(|panic| {
            targets.on_evaluation_panicked(key, &panic, context);
            None
        })
    }

    /// Commits the decision state, then sends the writes. Writes from zero are sent before the commit,
    /// because a request may be waiting for the first pod. Scale-downs are sent last.
    async fn commit_and_write(
        &mut self,
        mut writes: Vec<PlannedWrite>,
        term: &LeaderTerm,
        now: BootTime,
    ) {
        if !self.await_lease(term).await {
            return self.postpone(&writes, now);
        }
        writes.sort_by_key(|write| (write.from != 0, write.to < write.from));
        let (from_zero, others) = writes.split_at(writes.partition_point(|write| write.from == 0));
        let activated = from_zero.iter().map(|write| &write.key.namespace);
        self.context.record_activations(activated);
        for write in from_zero {
            self.send_write(write, term);
        }
        let committed = self.commit(term, now, &writes).await;
        self.apply_states(from_zero);
        if let Err(error) = committed {
            return self.on_commit_failed(&error, others);
        }
        self.apply_states(others);
        if others.is_empty() {
            return;
        }
        // During the commit, the lease may have ended, scaling may have been paused, and an HPA edited.
        let holds_lease = self.await_lease(term).await;
        let now = self.context.parts.clock.boottime();
        for write in others {
            if write.is_outdated(now) {
                // It is due early in the next batch, while the readings are fresh.
                self.revert_write(write, write.planned_at);
                self.committer
                    .on_write_outdated(&write.key, write.from, write.to);
            } else if holds_lease && self.may_still_write(&write.key) {
                self.send_write(write, term);
            } else {
                self.revert_write(write, now + RETRY_DELAY);
            }
        }
    }

    fn may_still_write(&self, key: &ObjectKey) -> bool {
        let Some(target) = self.targets.get(key) else {
            return false;
        };
        let may_write = target.write_check(self.context.parts.cache.clone());
        may_write()
    }

    /// Commits the removed records, the decision state of `writes`, and that of all other changed targets.
    async fn commit(
        &mut self,
        term: &LeaderTerm,
        now: BootTime,
        writes: &[PlannedWrite],
    ) -> Result<(), ProposeError> {
        let mut uncommitted = self.committer.take_uncommitted();
        // Removals come first: a ScaledObject of the same name may have been created since.
        let removed = uncommitted.removed.keys();
        let mut changes: Vec<RecordChange> = removed.map(|key| (key.clone(), None)).collect();
        for write in writes {
            uncommitted.changed.remove(&write.key);
            let record = TargetRecord {
                replicas: write.to,
                state: write.evaluation.state.encode(),
            };
            changes.push((write.key.clone(), Some(record)));
        }
        let (targets, context) = (&mut self.targets, &mut self.context);
        changes.extend(uncommitted.changed.iter().filter_map(|key| {
            let record = targets.update("commit", key, context, |target, _, _| target.record());
            Some((key.clone(), Some(record.flatten()?)))
        }));

        let written = writes.iter().map(|write| write.key.clone());
        uncommitted.changed.extend(written);
        let (at, parts) = (term.clock.at(now), &context.parts);
        let result = self
            .committer
            .commit(uncommitted, &changes, at, parts)
            .await;
        for (key, record) in changes {
            if let Some(target) = targets.get_mut(&key) {
                // After an error, the log may hold the old record or the new one.
                target.term.committed = record.filter(|_| result.is_ok());
            }
        }
        result
    }

    fn send_write(&mut self, write: &PlannedWrite, term: &LeaderTerm) {
        let (task, context) = (scale_writes::TASK, &mut self.context);
        self.targets
            .update(task, &write.key, context, |target, _, context| {
                self.writer.send(target, write, term, context);
            });
    }

    /// Whether this replica has a valid lease for `term`.
    fn holds_lease(&self, term: &LeaderTerm) -> bool {
        let lease = self.context.parts.consensus.lease();
        lease.is_some_and(|lease| lease.leader() == term.id)
    }

    /// Like [`holds_lease`](Self::holds_lease), but waits out a lapse, so that finished evaluations are not lost.
    async fn await_lease(&mut self, term: &LeaderTerm) -> bool {
        self.context
            .parts
            .consensus
            .await_lease(term.id)
            .await
            .is_some()
    }

    /// Sets the targets' decision state to the one that includes the write.
    fn apply_states(&mut self, writes: &[PlannedWrite]) {
        for write in writes {
            if let Some(target) = self.targets.get_mut(&write.key) {
                target.term.state = write.evaluation.state.clone();
            }
        }
    }

    /// Removes a committed change from the decision state, because its write was not sent.
    fn revert_write(&mut self, write: &PlannedWrite, retry_at: BootTime) {
        if let Some(target) = self.targets.get_mut(&write.key) {
            target.term.state = write.evaluation.state_without_write().clone();
            self.committer.add(&write.key);
            self.context.schedule.schedule_by(&write.key, retry_at);
        }
    }

    /// Postpones the unsent writes and the next commit. The rest of the schedule stays: this replica may
    /// still lead, because a commit also fails if it takes too long.
    fn on_commit_failed(&mut self, error: &ProposeError, unsent: &[PlannedWrite]) {
        tracing::warn!(%error, "cannot commit the decision state; retrying");
        let log = self.context.parts.decision_log.as_ref();
        for write in unsent {
            if let Some((target, error)) =
                self.targets.get(&write.key).zip(self.committer.failure())
            {
                record_unwritten(log, target, &write.evaluation, error);
            }
        }
        self.postpone(unsent, self.context.parts.clock.boottime());
    }

    fn postpone(&mut self, writes: &[PlannedWrite], now: BootTime) {
        let retry_at = now + RETRY_DELAY;
        for write in writes {
            self.context.schedule.schedule_by(&write.key, retry_at);
        }
        self.committer.postpone(retry_at, &self.context);
    }
}

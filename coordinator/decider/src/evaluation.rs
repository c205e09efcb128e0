//! Evaluates the targets that are due: runs the engine on each, commits the results together, and sends
//! the scale writes.

mod limits_only;

use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{Owner, TargetState};
use neap_consensus::ProposeError;
use neap_engine::{Evaluation, Observation, SelectorError};
use neap_reporting::{Report, Verdict};
use neap_units::clock::BootTime;
use neap_units::{ObjectKey, Timestamp};

use super::capacity_bounds::bounded_spec;
use super::compiled_spec::InvalidSpec;
use super::decider::{Decider, DeciderParts};
use super::http_requests::spec_while_held;
use super::invalid_triggers;
use super::leadership::LeaderTerm;
use super::mass_scale_down;
use super::readings::{CollectedReadings, ReadingSources, collect_readings, describe_outdated};
use super::scale_writes::PlannedWrite;
use super::target::{SpecState, Target};

/// Delay before a failed commit or an unsent write is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Interval at which a leader without a lease checks for one.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// A target is evaluated again after this time if its objects may be outdated.
const OUTDATED_RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum time until a target with a schedule is evaluated again: the wall clock may be changed.
const MAX_SCHEDULE_WAIT: Duration = Duration::from_secs(60);

impl Decider {
    /// Evaluates the targets that are due, if this replica leads and holds a valid lease.
    pub(super) async fn evaluate_due_targets(&mut self) {
        let Some(term) = self.leader_term else {
            return;
        };
        let now = self.parts.clock.boottime();
        if !self.holds_lease(&term) {
            self.next_lease_check = now + LEASE_CHECK_INTERVAL;
            return;
        }
        let mut writes = Vec::new();
        let delay = self
            .schedule
            .next_due()
            .map_or(Duration::ZERO, |due| now.since(due));
        for key in self.schedule.take_due(now) {
            self.parts.metrics.compat.record_delay(&key, delay);
            writes.extend(self.evaluate_target(&key, &term, now));
        }
        let state_due = self.has_uncommitted_changes() && now >= self.next_commit;
        let time_due = now >= self.last_commit + self.parts.settings.time_commit_interval;
        if writes.is_empty() && !state_due && !time_due {
            return;
        }
        if self.holds_lease(&term) {
            self.commit_and_write(writes, &term, now).await;
        } else {
            self.postpone(&writes, now);
        }
    }

    /// Commits the decision state, then sends the writes. Writes from zero are sent before the commit,
    /// because a request may be waiting for the first pod.
    async fn commit_and_write(
        &mut self,
        mut writes: Vec<PlannedWrite>,
        term: &LeaderTerm,
        now: BootTime,
    ) {
        writes.sort_by_key(|write| write.from != 0);
        let (from_zero, others) = writes.split_at(writes.partition_point(|write| write.from == 0));
        for write in from_zero {
            self.parts.status_reporter.record_activation();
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
        // The lease may have ended during the commit.
        let holds_lease = self.holds_lease(term);
        for write in others {
            if !holds_lease {
                self.revert_write(write, "the lease ended before the write was sent");
            } else if !self.parts.cache.owner(&write.key).is_neap() {
                // Scaling may have been paused during the commit.
                self.revert_write(write, "the owner changed before the write was sent");
            } else {
                self.send_write(write, term);
            }
        }
    }

    /// Whether this replica has a valid lease for `term`.
    fn holds_lease(&self, term: &LeaderTerm) -> bool {
        let lease = self.parts.consensus.lease();
        lease.is_some_and(|lease| lease.leader() == term.id)
    }

    /// Sets the targets' decision state to the one that includes the write.
    fn apply_states(&mut self, writes: &[PlannedWrite]) {
        for write in writes {
            if let Some(target) = self.targets.get_mut(&write.key) {
                target.state = write.evaluation.state.clone();
            }
        }
    }

    /// Removes a committed change from the decision state, because its write was not sent.
    fn revert_write(&mut self, write: &PlannedWrite, reason: &str) {
        let retry_at = self.parts.clock.boottime() + RETRY_DELAY;
        if let Some(target) = self.targets.get_mut(&write.key) {
            target.state = write.evaluation.after_failed_write(reason).state;
            self.uncommitted.insert(write.key.clone());
            self.schedule.schedule_by(&write.key, retry_at);
        }
    }

    /// Postpones the unsent writes and the next commit. The rest of the schedule stays: this replica may
    /// still lead, because a commit also fails while the lease is only late.
    pub(super) fn on_commit_failed(&mut self, error: &ProposeError, unsent: &[PlannedWrite]) {
        tracing::warn!(%error, "cannot commit the decision state; retrying");
        self.postpone(unsent, self.parts.clock.boottime());
    }

    fn postpone(&mut self, writes: &[PlannedWrite], now: BootTime) {
        let retry_at = now + RETRY_DELAY;
        for write in writes {
            self.schedule.schedule_by(&write.key, retry_at);
        }
        self.next_commit = self.next_commit.max(retry_at);
        let time_commit_interval = self.parts.settings.time_commit_interval;
        self.last_commit = self.last_commit.max(retry_at - time_commit_interval);
    }

    /// Evaluates one target and returns the scale write that follows, if any.
    ///
    /// A panic makes the target invalid until it is compiled again. If its limits cause one too, it is reset.
    pub(super) fn evaluate_target(
        &mut self,
        key: &ObjectKey,
        term: &LeaderTerm,
        now: BootTime,
    ) -> Option<PlannedWrite> {
        let evaluated = neap_tasks::isolate("evaluation", || self.try_evaluate(key, term, now));
        evaluated.unwrap_or_else(|panic| {
            // Each step schedules another evaluation, so repeating one could be a loop.
            let target = self.targets.get(key)?;
            if target.compiled().is_some() {
                self.set_invalid(key, InvalidSpec::from_error(panic));
            } else if target.scale.is_some() {
                self.reset_target(key, &panic);
            } else {
                tracing::error!(target = %key, %panic, "cannot report on the ScaledObject");
            }
            None
        })
    }

    fn try_evaluate(
        &mut self,
        key: &ObjectKey,
        term: &LeaderTerm,
        now: BootTime,
    ) -> Option<PlannedWrite> {
        self.start_cleanup(key, term.id, now);
        let target = self.targets.get_mut(key)?;
        if target.is_deleting() {
            if let Some(error) = target.deletion_error() {
                let verdict =
                    Verdict::Invalid(format!("the deletion cannot be completed: {error}"));
                self.parts
                    .report_status(target, verdict, term.clock.at(now));
            }
            return None;
        }
        // The end of a write in flight schedules another evaluation.
        if target.throttle.is_in_flight() {
            return None;
        }
        target.last_evaluated = Some(now);
        self.parts.refresh_status_and_version(target);
        target.resume_cooldown(&term.clock, self.parts.clock.as_ref());

        let decision_time = term.clock.at(now);
        let error = match &target.spec {
            SpecState::Pending => return self.enforce_limits_while_pending(key, term, now),
            SpecState::Invalid(invalid) => Some(invalid.to_string()),
            SpecState::Ready(_) => target.problem.as_ref().map(ToString::to_string),
        };
        if let Some(error) = error {
            self.parts.decision_log.record_fault(key, &error);
            let verdict = Verdict::Invalid(error.clone());
            self.parts.report_status(target, verdict, decision_time);
            return self.enforce_limits_while_invalid(key, error, term, now);
        }
        if target.update_polling_intervals(&self.parts.settings.polling) {
            self.parts.poller.set(key, target.polls.clone());
        }
        let sources = ReadingSources {
            store: &self.parts.store,
            cache: &self.parts.cache,
            has_metrics_api: self.parts.usage.is_some(),
            clock: self.parts.clock.as_ref(),
            decision_clock: &term.clock,
            now,
        };
        let readings = collect_readings(target, &sources)?;
        if let Some(last_request) = readings.last_request {
            // The cooldown begins at the end of the last request, and not at the next evaluation.
            target.state.mark_active(last_request);
        }
        target.totals = readings.totals().collect();
        target.throttle.has_held_requests = readings.has_held_requests;
        let started = self.parts.clock.boottime();
        let evaluation = run_engine(target, &readings, decision_time)?;
        let duration = self.parts.clock.boottime().since(started);
        self.parts.metrics.record_evaluation(duration);
        let evaluation = self.hold_if_outdated(key, evaluation, now);
        self.start_hpa_removal(key, &readings, &evaluation, term.id, now);
        self.schedule_next_evaluation(key, &readings, evaluation.deadline, term, now);
        self.follow_unmeasured_pods(key, readings.unmeasured_pods, now);
        self.apply_evaluation(key, evaluation, readings.pods_without_agent, term, now)
    }

    /// Takes back a scale-down if the objects of the target may be outdated. Its limits are among them.
    fn hold_if_outdated(
        &mut self,
        key: &ObjectKey,
        evaluation: Evaluation,
        now: BootTime,
    ) -> Evaluation {
        let workload = self
            .targets
            .get(key)
            .and_then(|target| target.workload.as_ref());
        let cache = &self.parts.cache;
        let outdated = workload
            .and_then(|workload| cache.outdated_resource(&key.namespace, &workload.resource, now));
        let Some(resource) = outdated else {
            return evaluation;
        };
        self.schedule
            .schedule_by(key, now + OUTDATED_RECHECK_INTERVAL);
        evaluation.without_scaling_down(&describe_outdated(&resource))
    }

    /// Schedules the next evaluation in case no input changes before.
    fn schedule_next_evaluation(
        &mut self,
        key: &ObjectKey,
        readings: &CollectedReadings,
        deadline: Option<Timestamp>,
        term: &LeaderTerm,
        now: BootTime,
    ) {
        // A time that has passed must not cause a busy loop.
        let earliest = now + RETRY_DELAY;
        if let Some(delay) = readings.recheck_after {
            self.schedule.schedule_by(key, now + delay);
        }
        if let Some(deadline) = deadline {
            let at = term.clock.boottime_of(deadline, now);
            self.schedule.schedule_by(key, at.max(earliest));
        }
        if let Some(change) = readings.next_schedule_change {
            self.schedule_by_wall_clock(key, change, now);
        }
    }

    fn schedule_by_wall_clock(&mut self, key: &ObjectKey, at: jiff::Timestamp, now: BootTime) {
        let delay = at.duration_since(self.parts.clock.wall());
        let delay = Duration::try_from(delay).unwrap_or_default();
        self.schedule
            .schedule_by(key, now + delay.clamp(RETRY_DELAY, MAX_SCHEDULE_WAIT));
    }

    /// Reports an evaluation and updates the decision state. Returns the scale write that follows, if
    /// Neap owns the target and may write it now.
    fn apply_evaluation(
        &mut self,
        key: &ObjectKey,
        evaluation: Evaluation,
        pods_without_agent: usize,
        term: &LeaderTerm,
        now: BootTime,
    ) -> Option<PlannedWrite> {
        let target = self.targets.get_mut(key)?;
        if let SpecState::Ready(compiled) = &target.spec {
            let servers = &compiled.metrics_servers;
            target.activity.update(servers, &evaluation);
        }
        let scale_down_held = self.reason_to_hold_scale_down(key, &evaluation, now);
        let target = self.targets.get_mut(key)?;
        let is_owned = target.owner.is_neap();
        let is_scaled = is_owned && scale_down_held.is_none();
        target.scale_down_held = scale_down_held;
        let contested = target.conflicts.is_contested(now);
        if contested && let Some(end) = target.conflicts.contested_until() {
            // The status has to change when the conflict ends, even if no input changes.
            self.schedule.schedule_by(key, end);
        }
        target.pods_without_agent = pods_without_agent;
        let evaluation = Arc::new(evaluation);
        let verdict = target.verdict(evaluation.clone(), evaluation.conditions.clone(), now);
        self.parts
            .report_status(target, verdict, term.clock.at(now));
        let write = evaluation.write.filter(|_| is_scaled);
        if let Some(to) = write {
            let scales_down = to < evaluation.explanation.current;
            let throttle = &target.throttle;
            let target_delay = throttle.delayed_until(now, contested, scales_down);
            let server_delay = self.scale_client.delayed_until(now);
            if let Some(allowed_at) = target_delay.max(server_delay) {
                // The next evaluation decides again. As in the HPA, this one's recommendation counts for
                // stabilization, but its change does not count for policies.
                self.schedule.schedule_by(key, allowed_at);
                target.state = evaluation.after_failed_write("the write is delayed").state;
                self.mark_uncommitted(key, term.clock.at(now));
                return None;
            }
        }
        let (log, compiled) = (&self.parts.decision_log, target.compiled());
        let targets = compiled.map_or_else(Arc::default, |compiled| compiled.targets.clone());
        log.record(key, &evaluation, &target.owner, is_scaled, &targets);
        let errors = match &target.spec {
            SpecState::Ready(compiled) => compiled.trigger_errors.as_ref(),
            SpecState::Invalid(errors) => Some(errors),
            SpecState::Pending => None,
        };
        if let Some(errors) = errors {
            log.record_fault(key, &errors.to_string());
        }
        if let Some(reason) = &target.scale_down_held {
            self.parts.decision_log.record_fault(key, reason);
        }
        if let Some(to) = write {
            let from = target.scale.as_ref()?.replicas;
            return Some(PlannedWrite {
                key: key.clone(),
                evaluation,
                from,
                to,
            });
        }
        target.state = match evaluation.write {
            Some(_) => {
                evaluation
                    .after_failed_write("the target is only observed")
                    .state
            }
            None => evaluation.state.clone(),
        };
        // After a pause, also a new leader continues with the state that was observed during it.
        if is_owned || matches!(target.owner, Owner::Paused { .. }) {
            self.mark_uncommitted(key, term.clock.at(now));
        }
        None
    }

    /// Returns a reason if the target would be scaled down because a metrics server seems to have lost its data.
    fn reason_to_hold_scale_down(
        &mut self,
        key: &ObjectKey,
        evaluation: &Evaluation,
        now: BootTime,
    ) -> Option<Arc<str>> {
        let target = self.targets.get(key)?;
        if !mass_scale_down::may_be_held(evaluation)
            || !target.owner.is_neap()
            || target.object.allows_mass_scale_down()
        {
            return None;
        }
        self.source_activity
            .refresh(self.targets.values().map(Box::as_ref), now);
        let decided_at = evaluation.explanation.at;
        let lost = self.source_activity.lost_server(target, decided_at);
        lost.map(|server| mass_scale_down::hold_reason(server).into())
    }
}

/// Runs the engine. Returns `None` while the target's scale is unknown.
fn run_engine(target: &Target, readings: &CollectedReadings, now: Timestamp) -> Option<Evaluation> {
    let compiled = target.compiled()?;
    let scale = target.scale.as_ref()?;
    let selector = &target.workload.as_ref()?.selector;
    let selector_error = selector.as_ref().err().map(ToString::to_string);
    let selector_error = match &selector_error {
        Some(error) => Some(SelectorError::Invalid(error)),
        None => matches!(selector, Ok(None)).then_some(SelectorError::Missing),
    };
    let pods: Vec<&neap_engine::Pod> = target.pods.iter().map(|view| &view.pod).collect();
    let observation = Observation {
        spec_replicas: scale.replicas,
        status_replicas: scale.status_replicas,
        ready_replicas: None,
        pods: &pods,
        selector_error,
        readings: &readings.for_engine(),
    };
    let spec = readings.scheduled_spec.as_ref().unwrap_or(&compiled.spec);
    let while_held = readings
        .has_held_requests
        .then(|| spec_while_held(spec))
        .flatten();
    let spec = while_held.as_ref().unwrap_or(spec);
    let spec = bounded_spec(spec, target.capacity.as_deref(), scale.replicas);
    let mut evaluation = readings.evaluate(&spec, &target.state, &observation, now);
    if let Some(errors) = &compiled.trigger_errors {
        invalid_triggers::report(errors, &mut evaluation);
    }
    // The edit may have raised the minimum, corrected a query or named another workload. A pause is always current.
    if target.is_edited && !spec.pause.is_full() {
        let message = "the object was edited, and what its triggers refer to has not been read yet";
        evaluation = evaluation.without_scaling_down(message);
    }
    Some(evaluation)
}

impl DeciderParts {
    /// Updates the fields of a target that change without a notification from the cache.
    fn refresh_status_and_version(&self, target: &mut Target) {
        let entry = self.cache.scaled_object(&target.key);
        let workload = match self.cache.target(&target.reference) {
            TargetState::Found(workload) => Some(workload),
            TargetState::Pending | TargetState::Unavailable(_) => None,
        };
        target.refresh_status_and_version(entry.map(|entry| entry.object), workload.as_deref());
    }

    /// Publishes the result of an evaluation in the ScaledObject's status, unless KEDA owns the target.
    pub(super) fn report_status(&self, target: &Target, verdict: Verdict, now: Timestamp) {
        // KEDA writes the status of its own objects.
        if matches!(target.owner, Owner::Keda(_)) {
            return;
        }
        let compiled = target.compiled();
        let scale = target.scale.as_ref();
        self.status_reporter.report(Report {
            key: target.key.clone(),
            object: target.object.clone(),
            spec: compiled.map(|compiled| compiled.spec.clone()),
            trigger_indexes: compiled
                .map(|compiled| compiled.trigger_indexes.clone())
                .unwrap_or_default(),
            totals: target.totals.clone(),
            resource: target
                .workload
                .as_ref()
                .map(|workload| workload.resource.clone()),
            owner: target.owner.clone(),
            hpa_kept_for: target.hpa_kept_for.clone(),
            hpa_removal_error: target.cleanup_error.clone(),
            verdict,
            decided_at: now,
            replicas: scale.map(|scale| (scale.replicas, scale.status_replicas)),
        });
    }
}

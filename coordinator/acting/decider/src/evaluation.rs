//! Evaluates one target: gathers the inputs of its [decision](neap_decision::decide), and acts on the result.

mod action;
mod limits_only;
mod served_values;
mod values;

use std::sync::Arc;
use std::time::Duration;

use neap_api::annotations::ALLOW_MASS_SCALE_DOWN;
use neap_cluster::{GroupDemand, GroupOrder};
use neap_decision::{Circumstances, Decision, MIN_DEADLINE_WAIT, decide};
use neap_engine::{
    Condition, Direction, Draft, Evaluation, HoldCause, Observation, SelectorError, Step,
};
use neap_outcomes::Verdict;
use neap_units::clock::BootTime;
use neap_units::{FailureKind, ObjectKey, Timestamp};

use self::action::{Action, Restraints, action};
use crate::context::{Context, LeaderTerm};
use crate::read::collected::CollectedReadings;
use crate::read::mass_scale_down::{self, SourceActivity};
use crate::read::reading_sources::ReadingSources;
use crate::scale_client::ScaleClient;
use crate::target::Target;
use crate::target::lifetimes::SpecState;
use crate::update::target_set::TargetSet;
use crate::update::usage_reads::UsageReads;
use crate::write::commit::Committer;
use crate::write::recording::{as_unwritten, record_decision, record_unwritten};
use crate::write::scale_writes::PlannedWrite;
use crate::write::{busy_pods, cleanup};

/// A target is evaluated again after this time if its objects may be outdated.
const OUTDATED_RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum time until a target with a schedule is evaluated again: the wall clock may be changed.
const MAX_SCHEDULE_WAIT: Duration = Duration::from_secs(60);

/// Evaluates targets, and keeps what their evaluations have in common.
pub(super) struct Evaluator {
    pub(super) client: ScaleClient,
    source_activity: SourceActivity,
    pub(super) usage_reads: UsageReads,
}

impl Evaluator {
    pub(super) fn new(client: ScaleClient) -> Self {
        Self {
            client,
            source_activity: SourceActivity::default(),
            usage_reads: UsageReads::default(),
        }
    }

    /// Evaluates one target and returns the scale write that follows, if any.
    pub(super) fn evaluate(
        &mut self,
        key: &ObjectKey,
        term: &LeaderTerm,
        now: BootTime,
        targets: &mut TargetSet,
        committer: &mut Committer,
        context: &mut Context,
    ) -> Option<PlannedWrite> {
        let target = targets.get_mut(key)?;
        cleanup::update_finalizer(target, &self.client, term.id, now, context);
        if target.is_deleting() {
            if let Some(error) = target.deletion_error() {
                let verdict =
                    Verdict::Invalid(format!("the deletion cannot be completed: {error}"));
                context.report_status(target, verdict, term.clock.at(now));
            }
            values::record(target, None, now, context);
            served_values::fail(target, "the ScaledObject is being deleted", context);
            return None;
        }
        if target.is_observed() && context.parts.table.record(key).is_some() {
            committer.on_target_removed(target, context);
        }
        // The end of a write in flight schedules another evaluation.
        if target.writes.throttle.is_in_flight() {
            return None;
        }
        if let Some(evaluation) = target.writes.confirmed_late.take() {
            context.parts.decision_log.record_write(key, &evaluation);
        }
        target.last.at = Some(now);
        target.refresh_status(&context.parts.cache);
        expire_unconfirmed_writes(target, now, context);
        target.follow_controller();
        target.restore_last_activity(&term.clock, context.parts.clock.as_ref());
        target.restart_cooldown_for_new_route(&context.parts.cache, term.clock.at(now));

        let error = match &target.spec {
            SpecState::Pending => None,
            SpecState::Invalid(invalid) => Some(invalid.to_string()),
            SpecState::Ready(_) => target.workload.problem.as_ref().map(ToString::to_string),
        };
        if error.is_some() || target.compiled().is_none() || target.workload.scale.is_none() {
            target.meters.requests = None;
            served_values::fail(target, error.as_deref().unwrap_or("not read yet"), context);
            values::record(target, None, now, context);
        }
        let mut draft = if let Some(error) = error {
            let kind = match &target.spec {
                SpecState::Invalid(invalid) => invalid.kind(),
                _ => FailureKind::Workload,
            };
            context.parts.decision_log.record_fault(key, kind, &error);
            context.report_status(target, Verdict::Invalid(error.clone()), term.clock.at(now));
            let demand = match &target.workload.scale {
                Some(scale) if scale.replicas > 0 => GroupDemand::Invalid,
                _ => GroupDemand::Idle,
            };
            context.parts.cache.set_group_demand(key, demand);
            let ready = limits_only::while_invalid(error);
            evaluate_limits(target, ready, term, now, context)?
        } else if matches!(target.spec, SpecState::Pending) {
            let ready = limits_only::while_pending(target, now, &mut context.schedule)?;
            evaluate_limits(target, ready, term, now, context)?
        } else {
            let (draft, readings) = self.evaluate_triggers(target, term, now, context)?;
            self.serve_values(targets.get(key)?, &readings, &draft, now, targets, context);
            self.usage_reads.follow_unmeasured_pods(
                key,
                readings.unmeasured_pods,
                now,
                targets,
                context,
            );
            self.usage_reads
                .follow_adapter_metrics(key, now, targets, context);
            draft
        };
        // Otherwise, a load that keeps falling would need one commit after another, and none would be written.
        if let Some(replicas) = committer.reusable_replicas(key, draft.facts.current)
            && mass_scale_down::may_be_held(&draft)
        {
            let message = "the Raft log is slow, so the step that it has committed comes first";
            draft.keep_at_least(replicas, HoldCause::SlowLog, message);
        }
        let removal = busy_pods::choose(targets.get_mut(key)?, &mut draft, now, context);
        let scale_down_held = self.reason_to_hold_scale_down(key, &draft, now, targets);
        let target = targets.get_mut(key)?;
        target.last.scale_down_held = scale_down_held;
        let write = self.apply(target, draft.finish(), term, now, committer, context)?;
        Some(PlannedWrite { removal, ..write })
    }

    /// Decides by the current readings, and schedules the next evaluation in case no input changes before.
    fn evaluate_triggers(
        &self,
        target: &mut Target,
        term: &LeaderTerm,
        now: BootTime,
        context: &mut Context,
    ) -> Option<(Draft, CollectedReadings)> {
        let parts = &context.parts;
        let sources = ReadingSources {
            store: &parts.store,
            cache: &parts.cache,
            has_metrics_api: parts.usage.is_some(),
            clock: parts.clock.as_ref(),
            decision_clock: &term.clock,
            now,
        };
        let group = parts.cache.group_order(&target.key);
        let order = group.as_deref();
        let mut readings = target.read(order, &parts.settings.polling, &parts.poller, &sources)?;
        if let Some(last_request) = readings.cooldown_start {
            // The cooldown begins at the end of the last request, and not at the next evaluation.
            target.term.state.mark_active(last_request);
        }
        target.last.totals = readings.totals().collect();
        target.writes.throttle.has_held_requests = readings.has_held_requests;
        let outdated = target.why_outdated(&parts.cache, now);
        let (wall, decision_time) = (parts.clock.wall(), term.clock.at(now));
        let started = parts.clock.boottime();
        let decision = decide_by_readings(
            target,
            &readings,
            order,
            outdated.as_deref(),
            wall,
            decision_time,
        )?;
        parts
            .metrics
            .record_evaluation(parts.clock.boottime().since(started));

        if !decision.draft.scales_down() && decision.group_demand != Some(GroupDemand::Idle) {
            target.meters.queues.expire_readings();
        }
        let (key, mut draft) = (&target.key, decision.draft);
        if let Some(demand) = decision.group_demand {
            // A formula may not activate for requests that the group holds in front of running pods.
            let is_held = readings.has_held_requests && draft.facts.current > 0;
            let demand = if is_held { GroupDemand::Active } else { demand };
            parts.cache.set_group_demand(key, demand);
        }
        // With a minimum above zero, the engine has no deadline for the end of the cooldown.
        if outdated.is_some() || decision.group_demand == Some(GroupDemand::Lingering) {
            context
                .schedule
                .schedule_deadline(key, now + OUTDATED_RECHECK_INTERVAL);
        }
        if let Some(delay) = readings.recheck_after {
            context.schedule.schedule_by(key, now + delay);
        }
        if let Some(deadline) = draft.deadline {
            let at = term
                .clock
                .boottime_of(deadline, now)
                .max(now + MIN_DEADLINE_WAIT);
            if awaits_scale_up(&draft) {
                context.schedule.schedule_by(key, at);
            } else {
                context.schedule.schedule_deadline(key, at);
            }
        }
        let changes = decision.next_period_change.into_iter();
        if let Some(change) = changes.chain(readings.next_cron_change).min() {
            schedule_by_wall_clock(key, change, now, context);
            let why = &mut draft.explanation;
            let at = why.at + change.duration_since(wall).unsigned_abs();
            why.next_schedule_change = why.next.is_some_and(|next| at < next.at).then_some(at);
        }

        cleanup::remove_leftover_hpa(
            target,
            &readings,
            &draft,
            &self.client,
            term.id,
            now,
            context,
        );
        if let Some(spec) = target.spec.ready() {
            target.term.activity.update(spec, &draft);
        }
        target.mark_request_handled(&readings, &draft);
        target.last.pods_without_agent = readings.pods_without_agent;
        target.last.unread_pods = readings.unread_pods.take();
        Some((draft, readings))
    }

    /// Publishes the values for HPAs. What would keep Neap from scaling down makes them fail.
    fn serve_values(
        &mut self,
        target: &Target,
        readings: &CollectedReadings,
        draft: &Draft,
        now: BootTime,
        targets: &TargetSet,
        context: &mut Context,
    ) {
        if !served_values::is_served(target, context) {
            return;
        }
        // No event reports that objects become outdated, or that other targets become inactive too.
        context
            .schedule
            .schedule_deadline(&target.key, now + OUTDATED_RECHECK_INTERVAL);
        if let Some(reason) = target.why_outdated(&context.parts.cache, now) {
            return served_values::fail(target, &reason, context);
        }
        let (sources, decided_at) = (&mut self.source_activity, draft.facts.at);
        let is_lost = |server: &str| {
            sources.refresh(targets.activities(), now);
            !ALLOW_MASS_SCALE_DOWN.is_on(target.object.metadata())
                && sources.is_lost(
                    server,
                    &target.key.namespace,
                    &target.term.activity,
                    decided_at,
                )
        };
        served_values::publish(target, readings, draft, is_lost, context);
    }

    /// Returns a reason if the target would be scaled down because a metrics server seems to have lost its data.
    fn reason_to_hold_scale_down(
        &mut self,
        key: &ObjectKey,
        draft: &Draft,
        now: BootTime,
        targets: &TargetSet,
    ) -> Option<Arc<str>> {
        if !mass_scale_down::may_be_held(draft) {
            return None;
        }
        let target = targets.get(key)?;
        if !target.owner.is_neap() || ALLOW_MASS_SCALE_DOWN.is_on(target.object.metadata()) {
            return None;
        }
        self.source_activity.refresh(targets.activities(), now);
        let decided_at = draft.facts.at;
        let lost =
            self.source_activity
                .lost_server(&key.namespace, &target.term.activity, decided_at);
        lost.map(|server| mass_scale_down::hold_reason(server).into())
    }

    /// Reports an evaluation and updates the decision state. Returns the scale write that follows, if
    /// Neap owns the target and may write it now.
    fn apply(
        &self,
        target: &mut Target,
        evaluation: Evaluation,
        term: &LeaderTerm,
        now: BootTime,
        committer: &mut Committer,
        context: &mut Context,
    ) -> Option<PlannedWrite> {
        let contested = target.ownership.conflicts.is_contested(now);
        if contested && let Some(end) = target.ownership.conflicts.contested_until() {
            // The status has to change when the conflict ends, even if no input changes.
            context.schedule.schedule_by(&target.key, end);
        }
        let evaluation = Arc::new(evaluation);
        // Otherwise, each new attempt would look like a success for as long as its commit takes. A start from zero needs none.
        let commit_failure = committer.failure().filter(|_| {
            evaluation.write.is_some() && evaluation.facts.current > 0 && target.owner.is_neap()
        });
        let shown = commit_failure.map_or_else(
            || evaluation.clone(),
            |error| as_unwritten(&evaluation, error),
        );
        context.report_status(target, target.verdict(shown, now), term.clock.at(now));

        let scales_down = evaluation.scales_down();
        let adoption_problem = target.adoption_problem(&context.parts.cache, now);
        let throttled_until = target
            .writes
            .throttle
            .delayed_until(now, contested, scales_down);
        let bounded_until = evaluation
            .write
            .and_then(|to| target.request_bounds(to, now));
        let backlog_end = context
            .priority
            .scale_downs_paused_until(&target.key.namespace, now);
        let restraints = Restraints {
            is_owned: target.owner.is_neap() && adoption_problem.is_none(),
            is_mass_scale_down: target.last.scale_down_held.is_some(),
            target_delay: throttled_until
                .max(bounded_until)
                .max(backlog_end.filter(|_| scales_down))
                .max(target.handover_end(now)),
            server_delay: self.client.delayed_until(now),
        };
        let log = context.parts.decision_log.as_ref();
        values::record(target, Some(&evaluation), now, context);
        match action(evaluation.write, &restraints) {
            Action::Observe => record_decision(log, target, &evaluation, false),
            Action::Keep => record_decision(log, target, &evaluation, true),
            Action::Delay(allowed_at) => context.schedule.schedule_by(&target.key, allowed_at),
            Action::Write(to) => {
                target.refresh_version(&context.parts.cache);
                match commit_failure {
                    Some(error) => record_unwritten(log, target, &evaluation, error),
                    None => record_decision(log, target, &evaluation, true),
                }
                return Some(PlannedWrite {
                    key: target.key.clone(),
                    evaluation,
                    from: target.workload.scale.as_ref()?.replicas,
                    to,
                    removal: None,
                    planned_at: context.parts.clock.boottime(),
                });
            }
        }
        if let Some(problem) = &adoption_problem {
            log.record_fault(&target.key, FailureKind::Adoption, problem);
        }
        target.term.state = evaluation.state_without_write().clone();
        if target.needs_record() {
            committer.add_if_changed(target, term.clock.at(now));
        }
        None
    }
}

/// Forgets lost writes, and schedules an evaluation for the remaining ones.
fn expire_unconfirmed_writes(target: &mut Target, now: BootTime, context: &mut Context) {
    let cache = &context.parts.cache;
    if !target.writes.unconfirmed.is_empty() && target.why_outdated(cache, now).is_none() {
        target.forget_lost_writes(cache, now);
    }
    if let Some(lost_at) = target.write_lost_at() {
        let at = lost_at.max(now + OUTDATED_RECHECK_INTERVAL);
        context.schedule.schedule_by(&target.key, at);
    }
}

/// Returns `None` while the target's scale is unknown.
fn decide_by_readings(
    target: &Target,
    readings: &CollectedReadings,
    group: Option<&GroupOrder>,
    outdated: Option<&str>,
    wall: jiff::Timestamp,
    now: Timestamp,
) -> Option<Decision> {
    let compiled = target.compiled()?;
    let scale = target.workload.scale.as_ref()?;
    let selector = &target.workload.info.as_ref()?.selector;
    let selector_error = selector.as_ref().err().map(ToString::to_string);
    let selector_error = match &selector_error {
        Some(error) => Some(SelectorError::Invalid(error)),
        None => matches!(selector, Ok(None)).then_some(SelectorError::Missing),
    };
    let pods: Vec<&neap_engine::Pod> = target.workload.pods.iter().map(|view| &view.pod).collect();
    let observation = Observation {
        spec_replicas: scale.replicas,
        status_replicas: scale.status_replicas,
        ready_replicas: None,
        pods: &pods,
        selector_error,
        readings: &readings.for_engine(),
        queues: &readings.queues,
        latency: readings.latency.as_ref(),
    };
    let circumstances = Circumstances {
        schedule: Some((&compiled.replica_schedule, wall)),
        capacity: target.capacity.as_deref(),
        group,
        sleeping_sources: &readings.sleeping_sources,
        incomplete: &readings.incomplete,
        trigger_errors: compiled.trigger_errors.as_ref(),
        is_edited: target.compilation.is_edited,
        outdated,
    };
    let (spec, state) = (&compiled.spec, &target.term.state);
    Some(decide(spec, &circumstances, state, &observation, now))
}

/// Returns the draft that moves a target without triggers into its limits. `None` if there is nothing to write.
fn evaluate_limits(
    target: &mut Target,
    ready: Condition,
    term: &LeaderTerm,
    now: BootTime,
    context: &mut Context,
) -> Option<Draft> {
    let outdated = target.why_outdated(&context.parts.cache, now);
    let group = context.parts.cache.group_order(&target.key);
    let (wall, decision_time) = (context.parts.clock.wall(), term.clock.at(now));
    let decision = limits_only::decide_by_limits(
        target,
        ready,
        group.as_deref(),
        outdated.as_deref(),
        wall,
        decision_time,
    )?;
    if let Some(change) = decision.next_period_change {
        schedule_by_wall_clock(&target.key, change, now, context);
    }
    if outdated.is_some() {
        context
            .schedule
            .schedule_by(&target.key, now + OUTDATED_RECHECK_INTERVAL);
    }
    decision.draft.write()?;
    target.last.pods_without_agent = 0;
    target.last.unread_pods = None;
    Some(decision.draft)
}

/// Whether a policy or a window holds a scale-up back. Its deadline must not wait behind the syncs of others.
fn awaits_scale_up(draft: &Draft) -> bool {
    draft.explanation.steps.iter().any(|step| match step {
        Step::Limited { direction, .. } | Step::Stabilized { direction, .. } => {
            *direction == Direction::Up
        }
        Step::LimitedToDouble { .. } => true,
        _ => false,
    })
}

fn schedule_by_wall_clock(
    key: &ObjectKey,
    at: jiff::Timestamp,
    now: BootTime,
    context: &mut Context,
) {
    let delay = at.duration_since(context.parts.clock.wall());
    let delay = Duration::try_from(delay).unwrap_or_default();
    let delay = delay.clamp(MIN_DEADLINE_WAIT, MAX_SCHEDULE_WAIT);
    context.schedule.schedule_by(key, now + delay);
}

//! The whole way from the spec of a target to its replicas.
//!
//! [`decide`] adjusts the spec, runs the engine and overrules its draft. The decider and `neap simulate` call it and finish
//! the draft, whose steps and conditions `neap explain` prints. `docs/internals/engine.md` describes the same steps.

use std::borrow::Cow;

use neap_api::condition::{message, reason};
use neap_cluster::{CapacityBounds, GroupDemand, GroupOrder, MemberId};
use neap_engine::{
    ConditionStatus, ConditionType, DecisionState, Draft, Failure, HoldCause, Observation, Reading,
    ScalingSpec,
};
use neap_units::{Diagnosis, Timestamp};

use super::group;
use super::invalid_spec::InvalidSpec;
use super::replica_schedule::ReplicaSchedule;

/// A longer name of a trigger is left out of decisions. Those of all tenants share the history and the leader's report.
const MAX_NAME_BYTES: usize = 253;

/// What a decision depends on besides the arguments of the engine. With the default, the engine decides alone.
#[derive(Debug, Clone, Copy, Default)]
pub struct Circumstances<'a> {
    /// The periods of `neap.dev/replica-schedule`, and the time on the wall clock.
    pub schedule: Option<(&'a ReplicaSchedule, jiff::Timestamp)>,
    /// What a CapacityPolicy requires.
    pub capacity: Option<&'a CapacityBounds>,
    /// What its groups require, if the target is in any.
    pub group: Option<&'a GroupOrder>,
    /// The positions of the readings that are 0 because their event source sleeps with the group, with its workload.
    pub sleeping_sources: &'a [(usize, MemberId)],
    /// The positions of the readings that lack a part of their data, with the reasons.
    pub incomplete: &'a [(usize, String, Diagnosis)],
    /// Why some triggers cannot be built or measured.
    pub trigger_errors: Option<&'a InvalidSpec>,
    /// Whether the object has been edited since the spec was compiled.
    pub is_edited: bool,
    /// Why the objects of the target may be outdated. Its limits are among them.
    pub outdated: Option<&'a str>,
}

/// The result of [`decide`].
#[derive(Debug)]
pub struct Decision {
    /// The replicas and the reasons. The caller may keep more pods, and then [finishes](Draft::finish) it.
    pub draft: Draft,
    /// What the target asks of its groups, if it is in any.
    pub group_demand: Option<GroupDemand>,
    /// The maximum that applied.
    pub max_replicas: i32,
    /// When a period of the schedule starts or ends next. The target has to be evaluated then.
    pub next_period_change: Option<jiff::Timestamp>,
}

/// Decides how many replicas a target should have at `now`. The other arguments are those of [`neap_engine::evaluate`].
#[must_use]
pub fn decide(
    spec: &ScalingSpec,
    circumstances: &Circumstances<'_>,
    state: &DecisionState,
    observation: &Observation<'_>,
    now: Timestamp,
) -> Decision {
    let current = observation.spec_replicas;

    // Adjust the spec.
    let (in_period, next_period_change) = circumstances
        .schedule
        .map_or((None, None), |(schedule, wall)| schedule.read(wall));
    let mut spec = Cow::Borrowed(in_period.unwrap_or(spec));
    if let Some(bounds) = circumstances.capacity {
        narrow_to_capacity(spec.to_mut(), bounds, current);
    }
    if circumstances
        .group
        .is_some_and(|order| group::suspends_fallback(order, current))
    {
        spec.to_mut().fallback = None;
    }

    // Evaluate.
    let evaluate_with = |spec: &ScalingSpec, state: &DecisionState| {
        let draft = neap_engine::draft(spec, state, observation, now);
        let leads_down = draft.scales_down() || draft.facts.awaits_scale_down;
        if circumstances.incomplete.is_empty() || !leads_down {
            return draft;
        }
        // The answers have ended earlier failures and their fallback.
        let state = &state.with_health_of(draft.state());
        evaluate_as_failed(circumstances.incomplete, spec, state, observation, now)
    };
    let mut draft = evaluate_with(&spec, state);

    // Overrule.
    let group_demand = circumstances.group.map(|order| {
        let demand = group::demand(&spec, observation, &mut draft);
        // Otherwise the time in which only the group keeps it would pass for a gap, and extend its cooldown.
        let state = state.with_cooldown_of(draft.state());
        group::obey(order, demand, &mut spec, &mut draft, |spec| {
            evaluate_with(spec, &state)
        });
        demand
    });
    for (position, source) in circumstances.sleeping_sources {
        if let Some(trigger) = draft.explanation.triggers.get_mut(*position) {
            trigger.sleeping_source = Some(source.to_string().into());
        }
    }
    if let Some(errors) = circumstances.trigger_errors {
        report_invalid_triggers(errors, &spec, &mut draft);
    }
    // The edit may have raised the minimum, corrected a query or named another workload. A pause is always current.
    if circumstances.is_edited && !spec.pause.is_full() {
        let message = "the object was edited, and what its triggers refer to has not been read yet";
        draft.keep_all(HoldCause::Edited, message);
    }
    if let Some(message) = circumstances.outdated {
        draft.keep_all(HoldCause::Outdated, message);
    }
    for trigger in &mut draft.explanation.triggers {
        trigger.name.take_if(|name| name.len() > MAX_NAME_BYTES);
    }

    Decision {
        draft,
        group_demand,
        max_replicas: spec.max_replicas,
        next_period_change,
    }
}

/// Narrows the minimum and the maximum for a target with `current` replicas. The range stays within that of the spec.
fn narrow_to_capacity(spec: &mut ScalingSpec, bounds: &CapacityBounds, current: i32) {
    let replicas = |pods: u32| i32::try_from(pods).unwrap_or(i32::MAX);
    if let Some(max) = bounds.max {
        // A lack of nodes removes no replicas, and does not prevent an activation.
        let max = replicas(max).max(current).max(spec.hpa_min());
        spec.max_replicas = spec.max_replicas.min(max);
    }
    // The last pods of a target that was scaled to zero need no replacements.
    if let Some(min) = bounds.min.filter(|_| current > 0) {
        spec.min_replicas = replicas(min).min(spec.max_replicas).max(spec.min_replicas);
    }
}

/// Runs the engine with failures in place of the `incomplete` readings. They do not count for the fallback. So the engine
/// blocks what depends on them, and still applies limits and pauses.
fn evaluate_as_failed(
    incomplete: &[(usize, String, Diagnosis)],
    spec: &ScalingSpec,
    state: &DecisionState,
    observation: &Observation<'_>,
    now: Timestamp,
) -> Draft {
    let mut readings = observation.readings.to_vec();
    for (position, message, diagnosis) in incomplete {
        readings[*position] = Reading::Failed(Failure {
            diagnosis: *diagnosis,
            ..Failure::unusable(message, now)
        });
    }
    let observation = Observation {
        readings: &readings,
        ..*observation
    };
    neap_engine::draft(spec, state, &observation, now)
}

/// Shows the errors in the condition Ready. The engine has only seen triggers that fail.
fn report_invalid_triggers(invalid: &InvalidSpec, spec: &ScalingSpec, draft: &mut Draft) {
    let mut conditions = draft.conditions.iter_mut();
    let Some(ready) = conditions.find(|condition| condition.kind == ConditionType::Ready) else {
        return;
    };
    if invalid.leaves_only_fallback(spec) {
        ready.status = ConditionStatus::False;
        ready.reason = reason::SCALED_OBJECT_CHECK_FAILED.into();
        ready.message = invalid.to_string().into();
    } else {
        ready.status = ConditionStatus::Unknown;
        ready.reason = reason::PARTIAL_TRIGGER_ERROR.into();
        ready.message = format!(
            "{}. The other triggers can only scale up: {invalid}",
            message::PARTIAL_TRIGGER_ERROR
        )
        .into();
    }
}

#[cfg(test)]
#[path = "decision_test.rs"]
mod tests;

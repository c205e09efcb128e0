//! What a decision amounts to.

use neap_engine::{Bound, Explanation, Step, TriggerExplanation, TriggerOutcome};
use neap_units::FailureKind;

use crate::goals;
use crate::overview::Health;

/// Judges a decision. It runs for each evaluation, so it allocates nothing.
pub fn of_decision(why: &Explanation) -> Health {
    let has = |is_meant: fn(&Step) -> bool| why.steps.iter().any(is_meant);
    let failing = why.triggers.iter().filter_map(error_of).count();
    // At zero, the triggers that measure pods cannot stand in for the others.
    let usable = why
        .triggers
        .iter()
        .filter(|trigger| trigger.outcome != TriggerOutcome::NotComputed { value: None });
    if has(|step| matches!(step, Step::Paused { .. })) {
        Health::Paused
    } else if failing > 0 && failing == usable.count() {
        Health::Failing
    } else if failing > 0
        || goals::of_decision(why, true).any(|goal| goal.state.needs_attention())
        || demand_beyond_maximum(why).is_some()
    {
        Health::Warning
    } else if why.triggers.is_empty() || why.triggers.iter().any(is_unread) {
        Health::Unknown
    } else if has(|step| {
        matches!(
            step,
            Step::Formula { error: Some(_), .. } | Step::Blocked { .. }
        )
    }) {
        Health::Failing
    } else if goals::is_idle(why) {
        Health::Idle
    } else {
        Health::Healthy
    }
}

/// Judges a decision that is not applied, so that its goals have no effect.
pub fn of_observation(why: &Explanation) -> Health {
    match of_decision(why) {
        Health::Healthy if goals::of_decision(why, false).next().is_some() => Health::Warning,
        health => health,
    }
}

/// Returns why a trigger fails.
pub fn error_of(trigger: &TriggerExplanation) -> Option<&str> {
    match &trigger.outcome {
        _ if is_unread(trigger) => None,
        TriggerOutcome::Failed { message, .. } | TriggerOutcome::Fallback { message, .. } => {
            Some(message)
        }
        TriggerOutcome::Formula { value: None } => Some("the formula receives nil"),
        _ => None,
    }
}

/// Returns whether a trigger only waits for its first reading, as all do after a failover.
pub(crate) fn is_unread(trigger: &TriggerExplanation) -> bool {
    matches!(trigger.outcome, TriggerOutcome::Failed { .. })
        && trigger.diagnosis.unwrap_or_default().kind == FailureKind::NotReadYet
}

/// Returns the replicas that the triggers ask for, and the index of the leading one unless that is the formula.
pub(crate) fn demand(why: &Explanation) -> Option<(i32, Option<usize>)> {
    why.steps.iter().find_map(|step| match step {
        Step::Aggregated { replicas, trigger } => Some((*replicas, *trigger)),
        _ => None,
    })
}

/// Returns the demand if the maximum cuts it. A peak that only the stabilization window remembers does not count.
pub(crate) fn demand_beyond_maximum(why: &Explanation) -> Option<i32> {
    let (needed, _) = demand(why)?;
    let is_cut =
        |step: &Step| matches!(step, Step::Clamped { side: Bound::Max, to, .. } if needed > *to);
    why.steps.iter().any(is_cut).then_some(needed)
}

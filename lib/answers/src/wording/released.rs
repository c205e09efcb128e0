//! The field `why` in the JSON of `neap diff`, `simulate` and `up`. Tools read it, so it keeps its released texts.
//!
//! Sentences for people borrow some of them. To reword such a sentence, give it a text of its own.

use neap_engine::{Bound, Direction, Event, Explanation, NextCause, Restraint, Step};

use super::words::seconds;

/// Returns the reason of the last Event and the limits that applied. Without any, a decision to stay gives its outlook.
pub fn released_reason(events: &[Event], why: &Explanation) -> String {
    let reason = events
        .last()
        .map(|event| event.cause(why.desired).to_owned());
    let mut parts = Vec::from_iter(reason.filter(|reason| !reason.is_empty()));
    parts.extend(why.steps.iter().filter_map(limit));
    if parts.is_empty() && why.desired == why.current {
        let note = outlook(why).or_else(|| pace(why));
        parts.extend(note.or_else(|| last_step(why)));
    }
    if parts.is_empty() {
        "the triggers' values".to_owned()
    } else {
        parts.join("; ")
    }
}

fn limit(step: &Step) -> Option<String> {
    let rules = |direction| match direction {
        Direction::Up => "scaleUp",
        Direction::Down => "scaleDown",
    };
    Some(match *step {
        Step::Stabilized {
            direction,
            from,
            to,
            ..
        } if from != to => format!(
            "{from} wanted, {to} allowed by the {} stabilization window",
            rules(direction)
        ),
        Step::Limited {
            direction,
            from,
            to,
            ..
        } => format!(
            "{from} wanted, {to} allowed by the {} policies",
            rules(direction)
        ),
        Step::LimitedToDouble { from, to } => format!("{from} wanted, at most {to} in one step"),
        Step::Clamped { from, to, side } => match side {
            Bound::Max => format!("{from} wanted, maximum is {to}"),
            Bound::Min => format!("{from} wanted, minimum is {to}"),
        },
        Step::RaisedToMin { to, .. } => format!("minimum is {to}"),
        _ => return None,
    })
}

/// Compares the replicas with the HPA's count.
pub(super) fn both_counts(why: &Explanation) -> Option<String> {
    let count = why.hpa_count?;
    let (own, hpa) = (why.desired, count.replicas);
    let mut counts = if own == hpa {
        format!("Neap runs {own}, as the HPA would")
    } else {
        format!("Neap runs {own} where the HPA would run {hpa}")
    };
    if why.with_surplus_pods.is_some() {
        counts += " without the surplus pods";
    }
    if why.latency.is_some() {
        counts += " with the target in use";
    }
    let restraint = match count.restraint {
        None => return Some(counts),
        Some(Restraint::Noise) => "the high reading may be noise",
        Some(Restraint::Budget) => "false starts have used up their budget",
        Some(Restraint::NoScaleDown) => "it could not remove them again",
    };
    Some(format!(
        "{counts}, and adds no pods early because {restraint}"
    ))
}

pub(super) fn pace(why: &Explanation) -> Option<String> {
    let wait = seconds(why.hpa_count?.next_sync.since(why.at));
    Some(format!("{}; the next sync is in {wait}", both_counts(why)?))
}

pub(super) fn outlook(why: &Explanation) -> Option<String> {
    let next = why.next?;
    let cause = match next.cause {
        NextCause::Stabilization => "a recommendation leaves the stabilization window",
        NextCause::Policy => "a change leaves the period of a scaling policy",
        NextCause::Cooldown => "the cooldown ends",
        NextCause::ReversalHold => "the reversal hold ends",
        NextCause::PodInitialization => "the initialization period of a pod ends",
        NextCause::CapacityFloor => "the highest arrival rate leaves its window",
    };
    let wait = seconds(next.at.since(why.at));
    Some(format!("next possible change in {wait}: {cause}"))
}

/// The other steps come with an Event, a limit or an outlook.
fn last_step(why: &Explanation) -> Option<String> {
    Some(match why.steps.last()? {
        Step::Paused { replicas: None } => "paused".to_owned(),
        Step::Paused { replicas: Some(to) } => format!("paused at {to} replicas"),
        Step::Aggregated { replicas, trigger } => match trigger
            .and_then(|index| why.triggers.get(index))
        {
            Some(trigger) => format!("largest proposal: {replicas}, from {}", trigger.metric_name),
            None => format!("largest proposal: {replicas}"),
        },
        Step::DirectionPaused {
            direction, from, ..
        } => format!("scale {direction} to {from} is paused or disabled"),
        Step::Inactive => "no trigger is active".to_owned(),
        Step::DisabledAtZero => {
            "scaling is disabled since the replica count of the target is zero".to_owned()
        }
        _ => return None,
    })
}

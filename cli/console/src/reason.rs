//! One-line reasons for changes of replicas.

use neap_engine::{Bound, Direction, Event, Step};

/// Returns the reason given by the event of the change, followed by the limits that were applied.
pub fn of(events: &[Event], steps: &[Step]) -> String {
    let reason = events.last().map(|event| {
        let message = event.message.as_str();
        message
            .split_once("; reason: ")
            .map_or(message, |(_, reason)| reason)
    });
    let reason = reason
        .filter(|reason| !reason.is_empty())
        .map(str::to_owned);
    let parts: Vec<String> = reason
        .into_iter()
        .chain(steps.iter().filter_map(describe_limit))
        .collect();
    if parts.is_empty() {
        "the triggers' values".to_owned()
    } else {
        parts.join("; ")
    }
}

fn describe_limit(step: &Step) -> Option<String> {
    let name = |direction: &Direction| match direction {
        Direction::Up => "scaleUp",
        Direction::Down => "scaleDown",
    };
    Some(match step {
        Step::Stabilized {
            direction,
            from,
            to,
            ..
        } if from != to => {
            format!(
                "{from} wanted, {to} allowed by the {} stabilization window",
                name(direction)
            )
        }
        Step::Limited {
            direction,
            from,
            to,
            ..
        } => {
            format!(
                "{from} wanted, {to} allowed by the {} policies",
                name(direction)
            )
        }
        Step::LimitedToDouble { from, to } => format!("{from} wanted, at most {to} in one step"),
        Step::Clamped {
            from,
            to,
            side: Bound::Max,
        } => format!("{from} wanted, maximum is {to}"),
        Step::Clamped {
            from,
            to,
            side: Bound::Min,
        } => format!("{from} wanted, minimum is {to}"),
        Step::RaisedToMin { to, .. } => format!("minimum is {to}"),
        _ => return None,
    })
}

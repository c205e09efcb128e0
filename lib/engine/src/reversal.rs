//! Keeps changes of the replicas in opposite directions at least `Settings::reversal_hold` apart.

use crate::evaluation_builder::EvaluationBuilder;
use crate::explanation::{NextCause, Step, direction_of};

/// Returns whether the change to `desired` has to wait. If so, the explanation says until when.
pub(crate) fn holds(builder: &mut EvaluationBuilder<'_>, desired: i32) -> bool {
    let direction = direction_of(builder.observation.spec_replicas, desired);
    let Some((direction, last)) = direction.zip(builder.state.last_change) else {
        return false;
    };
    let until = last.at + builder.spec.settings.reversal_hold;
    if last.direction == direction || builder.now >= until {
        return false;
    }
    builder.steps.push(Step::ReversalHeld {
        direction,
        from: desired,
        until,
    });
    builder.add_deadline(until, NextCause::ReversalHold);
    true
}

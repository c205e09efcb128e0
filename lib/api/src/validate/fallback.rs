//! Rules for the fallback: valid numbers, and at least one trigger to which it can apply.

use super::{Reason, Refusal};
use crate::advanced::{Fallback, FallbackBehavior};
use crate::scaled_object::ScaledObjectSpec;
use crate::trigger::ScaleTrigger;

/// Whether `refusal` says that the fallback of `spec` applies to no trigger.
pub(super) fn is_without_effect(spec: &ScaledObjectSpec, refusal: &Refusal) -> bool {
    refusal.field == "spec.fallback" && !spec.fallback.as_ref().is_some_and(is_negative)
}

fn is_negative(fallback: &Fallback) -> bool {
    fallback.failure_threshold < 0 || fallback.replicas < 0
}

pub(super) fn check(spec: &ScaledObjectSpec, refusals: &mut Vec<Refusal>) {
    let Some(fallback) = &spec.fallback else {
        return;
    };
    if is_negative(fallback) {
        refusals.push(Refusal::new(
            Reason::IncorrectFallback,
            format!(
                "the fallback has a negative number: failureThreshold is {}, and replicas is {}",
                fallback.failure_threshold, fallback.replicas
            ),
            "spec.fallback",
            format!("{}/{}", fallback.failure_threshold, fallback.replicas),
            "0 or more for failureThreshold and for replicas",
        ));
    } else if spec.scaling_modifiers().is_none()
        && spec.triggers.iter().all(ScaleTrigger::is_pod_local)
    {
        refusals.push(Refusal::new(
            Reason::IncorrectFallback,
            "the fallback can never apply, because all triggers measure the target's own pods",
            "spec.fallback",
            "set",
            "absent, or at least one trigger on an event source",
        ));
    }
    if let FallbackBehavior::Other(behavior) = fallback.behavior() {
        refusals.push(Refusal::new(
            Reason::IncorrectFallback,
            format!("unknown fallback behavior {behavior:?}"),
            "spec.fallback.behavior",
            behavior,
            FallbackBehavior::ALLOWED.join(", "),
        ));
    }
}

//! Rules for the fallback: valid numbers, and at least one trigger to which it can apply.

use super::{Reason, Refusal};
use crate::advanced::FallbackBehavior;
use crate::scaled_object::ScaledObjectSpec;
use crate::trigger::ScaleTrigger;

/// The message for a fallback that applies to no trigger.
pub const FALLBACK_WITHOUT_EFFECT: &str = "at least one trigger (that is not cpu or memory) has to have the `AverageValue` type for the fallback to be enabled";

pub(super) fn check(spec: &ScaledObjectSpec, refusals: &mut Vec<Refusal>) {
    let Some(fallback) = &spec.fallback else {
        return;
    };
    if fallback.failure_threshold < 0 || fallback.replicas < 0 {
        refusals.push(Refusal::new(
            Reason::IncorrectFallback,
            format!(
                "FailureThreshold={} & Replicas={} must both be greater than or equal to 0",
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
            FALLBACK_WITHOUT_EFFECT,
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

//! The triggers that cannot start the Jobs of a ScaledJob. The webhook and `neap lint` add what they know of target values.

use super::{Reason, Refusal};
use crate::scaled_job::ScaledJobSpec;
use crate::trigger::ScaleTrigger;

/// Returns a fault if a ScaledJob cannot poll triggers of this type.
pub fn job_trigger_type(index: usize, trigger: &ScaleTrigger) -> Option<Refusal> {
    (!can_be_polled(trigger)).then(|| {
        Refusal::new(
            Reason::Unlabelled,
            "this trigger cannot start Jobs",
            format!("spec.triggers[{index}].type"),
            &trigger.type_,
            "an event source that can be polled",
        )
    })
}

/// Returns a fault if the trigger of a ScaledJob has a metric type.
pub fn job_metric_type(index: usize, trigger: &ScaleTrigger) -> Option<Refusal> {
    Some(Refusal::new(
        Reason::Unlabelled,
        "the triggers of a ScaledJob have no metric type",
        format!("spec.triggers[{index}].metricType"),
        trigger.metric_type()?,
        "absent",
    ))
}

/// Whether one trigger with valid metadata may be enough for `spec` to create Jobs.
pub fn may_create_jobs(
    spec: &ScaledJobSpec,
    trigger: &ScaleTrigger,
    has_positive_target: bool,
) -> bool {
    // A ScaledJob forbids a metric type, and gets no routes. If no trigger is built, it does not even get its minimum.
    let is_built = trigger.metric_type().is_none() && trigger.route("").is_none();
    let asks_for_jobs = can_be_polled(trigger) && (has_positive_target || spec.adds_jobs());
    is_built && (asks_for_jobs || spec.min_replica_count > Some(0))
}

fn can_be_polled(trigger: &ScaleTrigger) -> bool {
    !(trigger.is_pod_local() || trigger.type_ == "node-spool" || trigger.route("").is_some())
}

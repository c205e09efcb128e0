//! Triggers that cannot start the Jobs of a ScaledJob, although their metadata may be valid.

use neap_api::ScaledJob;
use neap_api::validate::{job_metric_type, job_trigger_type, may_create_jobs};
use neap_triggers::{BuiltTrigger, TargetValue};
use neap_units::MilliValue;

use crate::finding::Findings;
use crate::finding::Severity::{Error, Hint};
use crate::offline::{OfflineTrigger, Verdict};

pub(crate) fn check(job: &ScaledJob, triggers: &[OfflineTrigger], findings: &mut Findings<'_>) {
    // A ScaledJob that works in part must not fail a check, and a warning would fail a strict one.
    let severity = if works_in_part(job, triggers) {
        Hint
    } else {
        Error
    };
    for (index, (written, offline)) in job.spec.triggers.iter().zip(triggers).enumerate() {
        let mut add = |field: &str, message: &str, remedy: &str| {
            findings.add(severity, "invalid-trigger", field, message, remedy);
        };
        if let Some(fault) = job_metric_type(index, written) {
            add(&fault.field, &fault.message, "remove it");
        }
        let Verdict::Built {
            trigger,
            has_target,
            ..
        } = &offline.verdict
        else {
            continue;
        };
        if let Some(fault) = job_trigger_type(index, written) {
            let remedy = format!("use {}", fault.allowed);
            add(&fault.field, &fault.message, &remedy);
        } else if *has_target && !has_positive_target(trigger) {
            add(
                &format!("spec.triggers[{index}].metadata"),
                "its target value is 0 or less, so it asks for no Jobs",
                "set it to a number of at least 0.001",
            );
        }
    }
}

/// What cannot be checked is assumed to work.
fn works_in_part(job: &ScaledJob, triggers: &[OfflineTrigger]) -> bool {
    let mut triggers = job.spec.triggers.iter().zip(triggers);
    job.is_paused()
        || triggers.any(|(written, offline)| match &offline.verdict {
            Verdict::Built {
                trigger,
                has_target,
                ..
            } => may_create_jobs(
                &job.spec,
                written,
                !*has_target || has_positive_target(trigger),
            ),
            Verdict::DependsOn(_) => may_create_jobs(&job.spec, written, true),
            Verdict::Refused(_) => false,
        })
}

fn has_positive_target(trigger: &BuiltTrigger) -> bool {
    let mut targets = trigger.metrics.iter().map(|metric| &metric.target);
    targets.any(
        |target| matches!(target, TargetValue::External { value, .. } if *value > MilliValue::ZERO),
    )
}

//! Triggers that cannot start the Jobs of a ScaledJob, although their metadata may be valid.

use neap_api::{ScaledJob, ScaledJobSpec};
use neap_triggers::{BuiltTrigger, Source, TargetValue};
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
            let field = format!("spec.triggers[{index}].{field}");
            findings.add(severity, "invalid-trigger", &field, message, remedy);
        };
        if written.metric_type().is_some() {
            let message = "the triggers of a ScaledJob have no metric type";
            add("metricType", message, "remove it");
        }
        let Verdict::Built {
            trigger,
            has_target,
            ..
        } = &offline.verdict
        else {
            continue;
        };
        if !can_be_polled(&trigger.source) {
            let remedy = "use an event source that can be polled";
            add("type", "this trigger cannot start Jobs", remedy);
        } else if *has_target && !has_positive_target(trigger) {
            add(
                "metadata",
                "its target value is 0 or less, so it asks for no Jobs",
                "set it to a number of at least 0.001",
            );
        }
    }
}

fn works_in_part(job: &ScaledJob, triggers: &[OfflineTrigger]) -> bool {
    let mut triggers = job.spec.triggers.iter().zip(triggers);
    job.is_paused()
        || triggers.any(|(written, offline)| {
            written.metric_type().is_none() && may_create_jobs(&job.spec, &offline.verdict)
        })
}

/// Whether one trigger may be enough for `spec` to create Jobs. What cannot be checked is assumed to work.
fn may_create_jobs(spec: &ScaledJobSpec, verdict: &Verdict) -> bool {
    match verdict {
        Verdict::Built {
            trigger,
            has_target,
            ..
        } => {
            // The coordinator gives a ScaledJob no routes, so it cannot build a trigger that counts requests.
            let keeps_minimum =
                spec.min_replica_count > Some(0) && !matches!(trigger.source, Source::Requests(_));
            let may_ask_for_jobs = !*has_target || has_positive_target(trigger) || spec.adds_jobs();
            keeps_minimum || (can_be_polled(&trigger.source) && may_ask_for_jobs)
        }
        Verdict::DependsOn(_) => true,
        Verdict::Refused(_) => false,
    }
}

fn can_be_polled(source: &Source) -> bool {
    matches!(
        source,
        Source::Polled(_) | Source::Schedule(_) | Source::Workload(_) | Source::PodMetric(_)
    )
}

fn has_positive_target(trigger: &BuiltTrigger) -> bool {
    let mut targets = trigger.metrics.iter().map(|metric| &metric.target);
    targets.any(
        |target| matches!(target, TargetValue::External { value, .. } if *value > MilliValue::ZERO),
    )
}

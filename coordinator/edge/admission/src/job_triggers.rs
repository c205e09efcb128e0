//! The triggers that cannot start the Jobs of a ScaledJob.

use neap_api::validate::{Refusal, job_metric_type, job_trigger_type, may_create_jobs};
use neap_api::{ScaleTrigger, ScaledJob};

use crate::target_values::{Target, is_rejected_by_type, missing_target};

/// These types take a missing target value for 0. The others that require one cannot be built without it.
const ZERO_BY_DEFAULT: [&str; 1] = ["openstack-metric"];

/// Refuses a ScaledJob that could never create a Job. KEDA admits it, and creates none either.
#[must_use]
pub fn job_refusals(job: &ScaledJob) -> Vec<Refusal> {
    if is_admitted(job) {
        return Vec::new();
    }
    faults(job, Target::fault)
}

/// Returns the faults that [`job_refusals`] lets pass. [`crate::missing_fields`] warns of missing target values.
pub(crate) fn job_warnings(job: &ScaledJob) -> Vec<String> {
    if !is_admitted(job) {
        return Vec::new();
    }
    let faults = faults(job, Target::unusable);
    faults.iter().map(ToString::to_string).collect()
}

/// Returns the first fault of each trigger that has one.
fn faults<'a>(job: &'a ScaledJob, of_target: fn(&Target<'a>) -> Option<Refusal>) -> Vec<Refusal> {
    let triggers = job.spec.triggers.iter().enumerate();
    let faults = triggers.filter_map(|(index, trigger)| {
        job_trigger_type(index, trigger)
            .or_else(|| job_metric_type(index, trigger))
            .or_else(|| of_target(&Target::without_formula(index, trigger)))
    });
    faults.collect()
}

/// KEDA admits a ScaledJob with only cpu and memory triggers, and its tests expect the Event that follows.
fn is_admitted(job: &ScaledJob) -> bool {
    works_in_part(job) || job.spec.triggers.iter().all(ScaleTrigger::is_cpu_or_memory)
}

fn works_in_part(job: &ScaledJob) -> bool {
    let mut triggers = job.spec.triggers.iter().enumerate();
    job.is_paused()
        || triggers.any(|(index, trigger)| {
            let has_positive_target = Target::without_formula(index, trigger).fault().is_none();
            may_be_valid(trigger) && may_create_jobs(&job.spec, trigger, has_positive_target)
        })
}

fn may_be_valid(trigger: &ScaleTrigger) -> bool {
    let has_target = missing_target(trigger, false).is_none()
        || ZERO_BY_DEFAULT.contains(&trigger.type_.as_str());
    // The types cpu and memory require a metric type, which a ScaledJob forbids.
    has_target && !is_rejected_by_type(trigger) && !trigger.is_cpu_or_memory()
}

//! The admission rules. Those for KEDA's kinds have its reasons.
//!
//! The rules are pure functions of an object and related objects in its namespace. They are applied to every object
//! before Neap scales its target. All violations are returned, in a fixed order; the first one is the one to show.

mod annotations;
mod authentication;
mod behavior;
mod cloud_event_source;
mod fallback;
mod job_triggers;
mod keda_wording;
mod names;
mod owners;
mod pod_metrics;
mod probes;
mod refusal;
mod replicas;
mod requests;
mod scaling_modifiers;
mod size;
mod surroundings;
mod triggers;
mod vpa;
mod warnings;

pub(crate) use annotations::annotations;
pub use authentication::{trigger_authentication, unknown_fields};
pub use cloud_event_source::cloud_event_source;
pub use job_triggers::{job_metric_type, job_trigger_type, may_create_jobs};
pub use keda_wording::workload_is_managed;
pub use names::{MAX_LABEL_VALUE_LENGTH, is_object_name};
pub use owners::check_owners;
pub use pod_metrics::can_activate;
pub use probes::probe_delay;
pub use refusal::{Reason, Refusal};
pub use requests::never_from_zero;
pub use size::{MAX_HPA_BYTES, MAX_OBJECT_BYTES, hpa_bytes, size};
pub use surroundings::{
    ContainerResources, HpaSummary, NamespaceDefaults, ScaledObjectSummary, Surroundings,
    WorkloadResources,
};
pub use vpa::vertical_pod_autoscaler;
pub use warnings::{irrelevant_fields, scaled_object as scaled_object_warnings};

use kube_core::Resource;
use kube_core::object::HasSpec;

use crate::annotations::RESOURCES_IN_FORMULA;
use crate::scaled_job::ScaledJob;
use crate::scaled_object::ScaledObject;

/// Properties of the admission request that determine which rules apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// Whether this is a dry run. The target need not exist yet, so its containers are not checked.
    pub dry_run: bool,
}

/// Returns all violations of a ScaledObject. Empty if it is valid.
pub fn scaled_object(
    so: &ScaledObject,
    surroundings: &Surroundings,
    request: Request,
) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    triggers::check(&so.spec.triggers, &mut refusals);
    replicas::check(&so.spec, &mut refusals);
    names::check(so, &mut refusals);
    fallback::check(&so.spec, &mut refusals);
    refusals.extend(annotations(so));
    let resources_in_formula = RESOURCES_IN_FORMULA.is_on(&so.metadata);
    scaling_modifiers::check(&so.spec, resources_in_formula, &mut refusals);
    behavior::check(&so.spec, &mut refusals);
    pod_metrics::check_object(so, &mut refusals);
    check_owners(so, surroundings, &mut refusals);
    if !request.dry_run {
        requests::check(so, surroundings, &mut refusals);
    }
    refusals
}

/// Whether KEDA scales an existing object despite this violation. Only its webhook checks these rules.
pub fn is_harmless(so: &ScaledObject, refusal: &Refusal) -> bool {
    match refusal.reason {
        Reason::HpaNameTooLong => true,
        Reason::IncorrectFallback => fallback::is_without_effect(&so.spec, refusal),
        _ => false,
    }
}

/// Returns all violations of a ScaledJob. Empty if it is valid.
pub fn scaled_job(sj: &ScaledJob) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    triggers::check(&sj.spec.triggers, &mut refusals);
    pod_metrics::check_job(&sj.spec.triggers, &mut refusals);
    refusals
}

/// Returns whether an update only removes finalizers. Such updates are always admitted, so that an object that has
/// become invalid can still be deleted.
pub fn only_removes_finalizers<K>(old: &K, new: &K) -> bool
where
    K: Resource + HasSpec,
    K::Spec: PartialEq,
{
    let count = |object: &K| object.meta().finalizers.as_ref().map_or(0, Vec::len);
    count(new) < count(old) && new.spec() == old.spec()
}

#[cfg(test)]
mod validate_test;

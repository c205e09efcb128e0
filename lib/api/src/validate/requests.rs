//! Rules for triggers that are measured on the pods of the target: cpu and memory triggers need resource requests, and
//! another trigger has to activate the target at zero replicas.

use super::{Reason, Refusal, Surroundings, WorkloadResources, keda_wording};
use crate::scaled_object::ScaledObject;
use crate::trigger::ScaleTrigger;

pub(super) fn check(so: &ScaledObject, surroundings: &Surroundings, refusals: &mut Vec<Refusal>) {
    let spec = &so.spec;
    let target = &spec.scale_target_ref;
    let mut resource_triggers = spec
        .triggers
        .iter()
        .enumerate()
        .filter(|(_, t)| t.is_cpu_or_memory())
        .peekable();

    match &surroundings.workload {
        WorkloadResources::Unchecked => return,
        WorkloadResources::Missing => {
            if resource_triggers.peek().is_some() {
                refusals.push(Refusal::new(
                    Reason::Unlabelled,
                    format!(
                        "{}s.apps {:?} not found",
                        target.group_version_kind().kind.to_ascii_lowercase(),
                        target.name
                    ),
                    "spec.scaleTargetRef.name",
                    &target.name,
                    "an existing workload, because there is a cpu or memory trigger",
                ));
            }
            return;
        }
        WorkloadResources::Template { .. } => {}
    }
    for (index, trigger) in resource_triggers {
        let only = trigger
            .metadata
            .get("containerName")
            .map_or("", String::as_str);
        for container in surroundings.without_request(&trigger.type_, only) {
            refusals.push(missing_request(index, trigger, container));
        }
    }
    refusals.extend(never_from_zero(so));
}

fn missing_request(index: usize, trigger: &ScaleTrigger, container: &str) -> Refusal {
    let resource = &trigger.type_;
    Refusal::new(
        Reason::MissingRequests,
        keda_wording::request_is_missing(resource, container),
        format!("spec.triggers[{index}].type"),
        resource,
        format!(
            "a {resource} request or limit above 0 for container {container}, in the pod template or by a LimitRange"
        ),
    )
}

/// Returns a violation if the target can be scaled to zero, but no trigger can activate it again. KEDA checks this only
/// for existing Deployments and StatefulSets, but it applies to any target.
pub fn never_from_zero(so: &ScaledObject) -> Option<Refusal> {
    let triggers = &so.spec.triggers;
    let can_activate = triggers.iter().any(|trigger| !trigger.is_pod_local());
    if triggers.is_empty() || can_activate || so.spec.min_replicas() > 0 || so.is_metrics_only() {
        return None;
    }
    Some(Refusal::new(
        Reason::ScaleToZeroRequirementsNotMet,
        "no trigger can wake the target from zero, because all of them measure its own pods",
        "spec.minReplicaCount",
        so.spec
            .min_replica_count
            .map_or_else(|| "absent".to_owned(), |n| n.to_string()),
        "1 or more, or an additional trigger on an event source",
    ))
}

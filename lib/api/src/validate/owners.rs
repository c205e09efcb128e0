//! Rule that a target has only one owner: no HPA and no other ScaledObject scales it.

use kube_core::ResourceExt;

use super::{Reason, Refusal, Surroundings, keda_wording};
use crate::annotations::TRANSFER_HPA_OWNERSHIP;
use crate::scaled_object::ScaledObject;

/// Adds a violation for each object in `surroundings` that claims the target of `so`, or the name of its HPA.
pub fn check_owners(so: &ScaledObject, surroundings: &Surroundings, refusals: &mut Vec<Refusal>) {
    if so.is_metrics_only() {
        return;
    }
    let name = so.name_any();
    let kind = so.spec.scale_target_ref.group_version_kind();
    let target = so.spec.scale_target_ref.name.as_str();
    let hpa_name = so.hpa_name();
    let others = surroundings.scaled_objects.iter();
    let others = others.filter(|other| other.name != name && !other.is_metrics_only);

    for other in others.clone() {
        if other.target_name == target && other.target_kind == kind {
            refusals.push(Refusal::new(
                Reason::OtherScaledObject,
                keda_wording::workload_is_managed(target, &kind, "ScaledObject", &other.name),
                "spec.scaleTargetRef.name",
                target,
                "a workload that no other ScaledObject scales",
            ));
        }
    }
    for other in others {
        if other.hpa_name == hpa_name {
            refusals.push(Refusal::new(
                Reason::OtherScaledObjectHpa,
                keda_wording::hpa_is_managed(&hpa_name, &other.name),
                "spec.advanced.horizontalPodAutoscalerConfig.name",
                &hpa_name,
                "a name that no other ScaledObject uses",
            ));
        }
    }
    for hpa in &surroundings.hpas {
        let is_own = hpa.owners.contains(&name);
        if hpa.exempt || is_own || hpa.target_name != target || hpa.target_kind != kind {
            continue;
        }
        if !so.transfers_hpa_ownership() {
            refusals.push(Refusal::new(
                Reason::OtherHpa,
                keda_wording::workload_is_managed(target, &kind, "hpa", &hpa.name),
                "spec.scaleTargetRef.name",
                target,
                format!("a workload without an HPA, or the annotation {TRANSFER_HPA_OWNERSHIP}: \"true\" and the name of the HPA in spec.advanced.horizontalPodAutoscalerConfig.name"),
            ));
        } else if so.custom_hpa_name() != Some(hpa.name.as_str()) {
            refusals.push(Refusal::new(
                Reason::TransferOwnershipMissingHpaName,
                format!(
                    "to take '{target}' over from the HPA '{}', the ScaledObject has to name that HPA",
                    hpa.name
                ),
                "spec.advanced.horizontalPodAutoscalerConfig.name",
                so.custom_hpa_name().unwrap_or("absent"),
                &hpa.name,
            ));
        }
    }
}

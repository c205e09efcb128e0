//! Plain HPAs in the API server: what commands read of them, and the edit that adopts them or hands them back.

mod edit;
#[cfg(test)]
pub(crate) mod fake;
mod read;

pub(crate) use edit::{Edit, Mode, write_patches};
pub(crate) use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler as Hpa;
pub(crate) use read::{
    HpasByTarget, NOT_REPORTED, annotated_policies, by_target, condition, creator, disagreement,
    full_name, has_annotation, in_scope, is_only_disabled, original, policies, target_key,
    unknown_fields,
};

//! Joins a trigger with its credentials.

use kube_core::ResourceExt;
use neap_api::ScaleTrigger;
use neap_triggers::{ScalableObject, TriggerConfig, TriggerContext};

use super::resolve::Resolved;

/// Returns the configuration of a trigger, as far as it is the same in a ScaledObject and a ScaledJob.
pub fn common_trigger_config<K: ResourceExt<DynamicType = ()>>(
    object: &K,
    trigger: &ScaleTrigger,
    index: usize,
    resolved: &Resolved,
    context: &TriggerContext,
) -> TriggerConfig {
    TriggerConfig {
        name: trigger.name().map(str::to_owned),
        metadata: trigger.metadata.clone(),
        auth_params: resolved.params.clone(),
        resolved_env: resolved.env.clone(),
        pod_identity: resolved.identity.clone(),
        allowed_hosts: resolved.allowed_hosts.clone(),
        metric_type: trigger.metric_type().map(str::to_owned),
        index: u32::try_from(index).unwrap_or(u32::MAX),
        object: ScalableObject {
            namespace: object.namespace().unwrap_or_default(),
            name: object.name_any(),
            kind: K::kind(&()).into_owned(),
        },
        ..TriggerConfig::new(trigger.type_.clone(), context.clone())
    }
}

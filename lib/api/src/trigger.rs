//! A trigger of a ScaledObject or ScaledJob, and its reference to credentials.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::open_enum;

/// The type of the triggers on metrics that pods expose.
pub const POD_METRIC: &str = "pod-metric";

/// An event source and its target value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScaleTrigger {
    /// The kind of event source, such as cron, prometheus or node-accept-queue.
    #[serde(rename = "type")]
    #[schemars(length(min = 1))]
    pub type_: String,
    /// A name that is unique in the object. Required if a formula uses this trigger.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Settings of the event source. Every value is a string.
    pub metadata: BTreeMap<String, String>,
    /// Credentials for the event source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication_ref: Option<AuthenticationRef>,
    /// AverageValue (default) or Value; for cpu and memory Utilization or AverageValue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metric_type: Option<String>,
    /// Use the value of the last poll between polls. Not for cpu, memory and cron.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub use_cached_metrics: Option<bool>,
}

impl ScaleTrigger {
    /// Returns the name, unless it is absent or empty.
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref().filter(|n| !n.is_empty())
    }

    /// Returns the reference to credentials, unless it is absent or its name is empty.
    pub fn authentication_ref(&self) -> Option<&AuthenticationRef> {
        self.authentication_ref
            .as_ref()
            .filter(|reference| !reference.name.is_empty())
    }

    /// Returns the metric type, unless it is absent or empty.
    pub fn metric_type(&self) -> Option<&str> {
        self.metric_type.as_deref().filter(|m| !m.is_empty())
    }

    /// Returns whether the value of the last poll may be used between polls. False by default.
    pub fn uses_cached_metrics(&self) -> bool {
        self.use_cached_metrics.unwrap_or(false)
    }

    /// Returns whether this is a cpu or memory trigger. These never activate a target, and have no fallback.
    pub fn is_cpu_or_memory(&self) -> bool {
        matches!(self.type_.as_str(), "cpu" | "memory")
    }

    /// Returns whether the values are measured on the pods of the target. Such triggers never activate a target,
    /// because there are no pods at zero replicas. They are not polled, and have no fallback.
    pub fn is_pod_local(&self) -> bool {
        self.is_cpu_or_memory()
            || matches!(self.type_.as_str(), "node-accept-queue" | "node-pressure")
    }

    /// Returns whether this is a `pod-metric` trigger on the pods of the target. It keeps them while they are busy, but
    /// cannot activate the target. Unlike a [pod-local](Self::is_pod_local) trigger, it has one value for all pods.
    pub fn reads_own_metrics(&self) -> bool {
        self.type_ == POD_METRIC && !self.metadata.contains_key("podSelector")
    }
}

open_enum! {
    /// The kind of object that holds credentials.
    AuthenticationKind {
        /// An object in the namespace of the ScaledObject.
        TriggerAuthentication = "TriggerAuthentication",
        /// An object for all namespaces.
        ClusterTriggerAuthentication = "ClusterTriggerAuthentication",
    }
}

/// Names the TriggerAuthentication or ClusterTriggerAuthentication that a trigger uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuthenticationRef {
    /// Name of the object.
    pub name: String,
    /// Kind of the object. Defaults to TriggerAuthentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<AuthenticationKind>,
}

impl AuthenticationRef {
    /// Returns the kind, TriggerAuthentication by default.
    pub fn kind(&self) -> AuthenticationKind {
        match &self.kind {
            Some(kind) if !kind.as_str().is_empty() => kind.clone(),
            _ => AuthenticationKind::TriggerAuthentication,
        }
    }
}

/// Returns the types of the triggers and the names of their credentials, as shown by `kubectl get`: comma-separated,
/// without duplicates, in the order of the triggers.
pub fn types_and_authentications(triggers: &[ScaleTrigger]) -> (String, String) {
    let mut types: Vec<&str> = Vec::new();
    let mut authentications: Vec<&str> = Vec::new();
    for trigger in triggers {
        if !types.contains(&trigger.type_.as_str()) {
            types.push(&trigger.type_);
        }
        if let Some(reference) = trigger.authentication_ref()
            && !authentications.contains(&reference.name.as_str())
        {
            authentications.push(&reference.name);
        }
    }
    (types.join(","), authentications.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_and_authentications_are_listed_once() {
        let trigger = |type_: &str, auth: Option<&str>| ScaleTrigger {
            type_: type_.into(),
            authentication_ref: auth.map(|name| AuthenticationRef {
                name: name.into(),
                kind: None,
            }),
            ..Default::default()
        };
        let triggers = [
            trigger("mysql", Some("a")),
            trigger("cron", None),
            trigger("mysql", Some("b")),
            trigger("mysql", Some("a")),
        ];
        assert_eq!(
            types_and_authentications(&triggers),
            ("mysql,cron".to_owned(), "a,b".to_owned())
        );
    }
}

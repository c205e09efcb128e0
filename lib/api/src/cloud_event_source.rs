//! `CloudEventSource` and `ClusterCloudEventSource`: where Events about KEDA's objects are sent as CloudEvents.

use std::borrow::Borrow;

use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{AuthenticationRef, Condition};

/// The reason of each Event that is also sent as a CloudEvent, with the type of the CloudEvent.
pub const EVENT_TYPES: [(&str, &str); 19] = [
    ("ScaledObjectReady", "keda.scaledobject.ready.v1"),
    ("ScaledObjectCheckFailed", "keda.scaledobject.failed.v1"),
    ("ScaledObjectDeleted", "keda.scaledobject.removed.v1"),
    ("ScaledObjectPaused", "keda.scaledobject.paused.v1"),
    ("ScaledObjectUnpaused", "keda.scaledobject.unpaused.v1"),
    ("ScaledJobReady", "keda.scaledjob.ready.v1"),
    ("ScaledJobCheckFailed", "keda.scaledjob.failed.v1"),
    ("ScaledJobDeleted", "keda.scaledjob.removed.v1"),
    ("ScaledJobPaused", "keda.scaledjob.paused.v1"),
    ("ScaledJobUnpaused", "keda.scaledjob.unpaused.v1"),
    (
        "ScaledJobRolloutCleanupStarted",
        "keda.scaledjob.rolloutcleanup.started.v1",
    ),
    (
        "ScaledJobRolloutCleanupCompleted",
        "keda.scaledjob.rolloutcleanup.completed.v1",
    ),
    (
        "ScaledJobRolloutCleanupFailed",
        "keda.scaledjob.rolloutcleanup.failed.v1",
    ),
    (
        "TriggerAuthenticationAdded",
        "keda.authentication.triggerauthentication.created.v1",
    ),
    (
        "TriggerAuthenticationUpdated",
        "keda.authentication.triggerauthentication.updated.v1",
    ),
    (
        "TriggerAuthenticationDeleted",
        "keda.authentication.triggerauthentication.removed.v1",
    ),
    (
        "ClusterTriggerAuthenticationAdded",
        "keda.authentication.clustertriggerauthentication.created.v1",
    ),
    (
        "ClusterTriggerAuthenticationUpdated",
        "keda.authentication.clustertriggerauthentication.updated.v1",
    ),
    (
        "ClusterTriggerAuthenticationDeleted",
        "keda.authentication.clustertriggerauthentication.removed.v1",
    ),
];

/// A destination, and the events that it receives.
#[derive(
    CustomResource, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema,
)]
#[kube(
    crates(kube_core = "::kube_core"),
    group = "eventing.keda.sh",
    version = "v1alpha1",
    kind = "CloudEventSource",
    namespaced,
    status = "CloudEventSourceStatus",
    derive = "Default",
    doc = "Sends the events of one namespace as CloudEvents.",
    printcolumn(
        name = "Active",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Active\")].status"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct CloudEventSourceSpec {
    /// Name of the cluster in the source and subject of each event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    /// Where the events are sent.
    pub destination: Destination,
    /// Credentials for Azure Event Grid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication_ref: Option<AuthenticationRef>,
    /// Which events are sent. All by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_subscription: Option<EventSubscription>,
}

/// The same, for the events of all namespaces.
#[derive(
    CustomResource, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema,
)]
#[kube(
    crates(kube_core = "::kube_core"),
    group = "eventing.keda.sh",
    version = "v1alpha1",
    kind = "ClusterCloudEventSource",
    status = "CloudEventSourceStatus",
    derive = "Default",
    doc = "Sends the events of all namespaces as CloudEvents.",
    printcolumn(
        name = "Active",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Active\")].status"
    )
)]
#[serde(transparent)]
pub struct ClusterCloudEventSourceSpec(pub CloudEventSourceSpec);

impl Borrow<CloudEventSourceSpec> for ClusterCloudEventSourceSpec {
    fn borrow(&self) -> &CloudEventSourceSpec {
        &self.0
    }
}

/// One of these. If both are set, http is used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Destination {
    /// An HTTP server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpDestination>,
    /// A topic of Azure Event Grid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure_event_grid_topic: Option<EventGridTopic>,
}

/// An HTTP server that receives CloudEvents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HttpDestination {
    /// The URL to which events are posted.
    pub uri: String,
}

/// A topic of Azure Event Grid.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EventGridTopic {
    /// The URL of the topic.
    pub endpoint: String,
}

/// Selects events by their type. Only one of the lists may be set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventSubscription {
    /// Only these types are sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "event_types")]
    pub included_event_types: Option<Vec<String>>,
    /// All other types are sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "event_types")]
    pub excluded_event_types: Option<Vec<String>>,
}

impl EventSubscription {
    /// Returns whether events of a type are sent. An empty list has no effect.
    pub fn includes(&self, event_type: &str) -> bool {
        let is_in = |types: &[String]| types.iter().any(|listed| listed == event_type);
        match self.included_event_types.as_deref().unwrap_or_default() {
            [] => !is_in(self.excluded_event_types.as_deref().unwrap_or_default()),
            included => is_in(included),
        }
    }
}

fn event_types(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    let types = EVENT_TYPES.map(|(_, event_type)| event_type);
    schemars::json_schema!({"type": "array", "items": {"type": "string", "enum": types}})
}

/// Whether events can be sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CloudEventSourceStatus {
    /// The condition Active.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

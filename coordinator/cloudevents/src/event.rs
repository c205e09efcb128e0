//! A CloudEvent, with the attributes that KEDA gives it.

use neap_api::cloud_event_source::EVENT_TYPES;
use neap_cluster::EventRecord;
use serde_json::{Value, json};

/// Maximum number of characters in a message.
const MAX_MESSAGE: usize = 1_024;

#[derive(Debug)]
pub(crate) struct CloudEvent {
    /// The same for each attempt, so that a destination can drop duplicates.
    id: u128,
    pub(crate) event_type: &'static str,
    /// `NAMESPACE/KIND/NAME`.
    object: String,
    time: jiff::Timestamp,
    pub(crate) data: Value,
}

impl CloudEvent {
    /// Returns `None` for an Event that KEDA does not send.
    pub(crate) fn new(kind: &str, event: &EventRecord, time: jiff::Timestamp) -> Option<Self> {
        let reason = event.reason.as_str();
        let listed_as = match reason {
            "ScaledObjectUpdateFailed" => "ScaledObjectCheckFailed",
            "ScaledJobUpdateFailed" => "ScaledJobCheckFailed",
            // The update has another Event, with the reason of its own kind.
            "ClusterTriggerAuthenticationUpdated" if kind == "TriggerAuthentication" => {
                return None;
            }
            other => other,
        };
        let (_, event_type) = EVENT_TYPES
            .iter()
            .find(|(listed, _)| *listed == listed_as)?;
        let key = &event.regarding;
        Some(Self {
            id: fastrand::u128(..),
            event_type,
            object: format!("{}/{}/{}", key.namespace, kind.to_lowercase(), key.name),
            time,
            data: json!({"reason": reason, "message": format!("{:.MAX_MESSAGE$}", event.note)}),
        })
    }

    /// Returns the context attributes. `own_namespace` is that of the coordinator.
    pub(crate) fn attributes(
        &self,
        cluster: &str,
        own_namespace: &str,
    ) -> [(&'static str, String); 6] {
        [
            ("specversion", "1.0".to_owned()),
            ("id", format!("{:032x}", self.id)),
            ("type", self.event_type.to_owned()),
            ("source", format!("/{cluster}/{own_namespace}/keda")),
            ("subject", format!("/{cluster}/{}", self.object)),
            ("time", self.time.to_string()),
        ]
    }
}

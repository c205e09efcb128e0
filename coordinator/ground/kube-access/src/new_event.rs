//! Builds Events (events.k8s.io/v1).

use neap_cluster::FIELD_MANAGER;
use serde_json::{Value, json};

/// Maximum length of a note in bytes, as the API server validates it.
const MAX_NOTE_BYTES: usize = 1_024;

/// The object that an Event is about.
pub struct Regarding<'a> {
    /// `group/version`.
    pub api_version: &'a str,
    /// Kind.
    pub kind: &'a str,
    /// Namespace of the object and of the Event.
    pub namespace: &'a str,
    /// Name.
    pub name: &'a str,
    /// UID, if known. `kubectl describe` lists only Events that have the object's UID.
    pub uid: Option<&'a str>,
}

/// An Event to create.
pub struct NewEvent<'a> {
    /// The object that it is about.
    pub regarding: Regarding<'a>,
    /// Name of the reporting pod.
    pub pod_name: &'a str,
    /// Time of the event.
    pub time: jiff::Timestamp,
    /// Action in CamelCase.
    pub action: &'a str,
    /// Reason in CamelCase.
    pub reason: &'a str,
    /// Description. It is truncated to the server's limit.
    pub note: &'a str,
    /// Whether the type is Warning instead of Normal.
    pub warning: bool,
}

impl NewEvent<'_> {
    /// Events about objects without a namespace belong in `default`.
    fn namespace(&self) -> &str {
        match self.regarding.namespace {
            "" => "default",
            namespace => namespace,
        }
    }

    /// Returns path and query of the POST request that creates the Event.
    pub fn path(&self) -> String {
        format!(
            "/apis/events.k8s.io/v1/namespaces/{}/events?fieldManager={FIELD_MANAGER}",
            self.namespace()
        )
    }

    /// Creates the Event at once, with or without the lease. That is only for Events about the coordinators themselves.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn create(&self, client: &kube::Client) -> kube::Result<()> {
        let request = http::Request::post(self.path())
            .header("content-type", "application/json")
            .body(self.body().to_string().into_bytes())
            .map_err(kube::Error::HttpError)?;
        client.request::<Value>(request).await.map(|_| ())
    }

    /// Returns the body of the request.
    pub fn body(&self) -> Value {
        let object = &self.regarding;
        let mut regarding = json!({
            "apiVersion": object.api_version,
            "kind": object.kind,
            "namespace": object.namespace,
            "name": object.name,
        });
        if let Some(uid) = object.uid {
            regarding["uid"] = json!(uid);
        }
        json!({
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"generateName": format!("{}-", object.name), "namespace": self.namespace()},
            "eventTime": format!("{:.6}", self.time),
            "reportingController": "neap-coordinator",
            "reportingInstance": self.pod_name,
            "action": self.action,
            "reason": self.reason,
            "note": truncate(self.note),
            "type": if self.warning { "Warning" } else { "Normal" },
            "regarding": regarding,
        })
    }
}

/// Truncates a note to the server's limit, at a character boundary.
fn truncate(note: &str) -> &str {
    &note[..note.floor_char_boundary(MAX_NOTE_BYTES)]
}

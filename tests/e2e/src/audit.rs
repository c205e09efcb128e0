//! The API server's audit log: writes with their author and time of arrival.

use std::path::PathBuf;

use anyhow::{Context, Result};
use jiff::Timestamp;
use serde_json::Value;

/// Reads the audit log.
#[derive(Debug, Clone)]
pub struct Audit {
    path: PathBuf,
}

/// A request that wrote a scale subresource.
#[derive(Debug, Clone)]
pub struct ScaleWrite {
    /// Name of the object.
    pub name: String,
    /// Time at which the API server received the request.
    pub at: Timestamp,
    /// Time at which the API server had responded.
    pub ended: Timestamp,
    /// Requested number of replicas.
    pub replicas: i64,
    /// User-Agent of the client.
    pub user_agent: String,
    /// HTTP status of the response.
    pub code: i64,
}

impl ScaleWrite {
    /// Whether the API server accepted the write.
    #[must_use]
    pub fn accepted(&self) -> bool {
        (200..300).contains(&self.code)
    }

    /// Whether the API server rejected the write. If it reports a timeout (504), the write may have been applied after its
    /// client gave up.
    #[must_use]
    pub fn rejected(&self) -> bool {
        (400..500).contains(&self.code)
    }

    /// Name of the coordinator pod that sent the request, or `None` for other clients.
    #[must_use]
    pub fn pod(&self) -> Option<&str> {
        let (agent, _) = self.user_agent.split_once("; leader ")?;
        Some(agent.split_once('(')?.1)
    }

    /// Term and node id of the leader that sent the request, or `None` for other clients.
    #[must_use]
    pub fn leader(&self) -> Option<(u64, u64)> {
        let (_, id) = self.user_agent.split_once("; leader ")?;
        let (term, node) = id.strip_suffix(')')?.split_once('.')?;
        Some((term.parse().ok()?, node.parse().ok()?))
    }
}

/// A write by Neap to any resource.
#[derive(Debug, Clone)]
pub struct Write {
    /// Time at which the API server received the request.
    pub at: Timestamp,
    /// Time at which the API server had responded.
    pub ended: Timestamp,
    /// UID of the pod whose token the request had.
    pub pod_uid: Option<String>,
    /// Name of the subresource if there is one, otherwise of the resource: `scale`, `status`, `events`.
    pub resource: String,
    /// Namespace of the object; empty if it has none.
    pub namespace: String,
    /// Whether the API server accepted the write.
    pub accepted: bool,
    /// Name of the object.
    pub name: String,
}

impl Audit {
    /// Creates a reader for the log at `path`.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self { path }
    }

    /// Returns Neap's completed writes to any resource that arrived at or after `since`.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn neap_writes(&self, since: Timestamp) -> Result<Vec<Write>> {
        let is_neap = |event: &Value| {
            event["userAgent"]
                .as_str()
                .is_some_and(|agent| agent.starts_with("neap/"))
        };
        Ok(self
            .events("neap/")?
            .filter(|event| event["stage"] == "ResponseComplete" && is_neap(event))
            .filter(|event| {
                matches!(
                    event["verb"].as_str(),
                    Some("patch" | "update" | "create" | "delete")
                )
            })
            .filter_map(|event| {
                let object = &event["objectRef"];
                let resource = object["subresource"]
                    .as_str()
                    .or(object["resource"].as_str())?;
                Some(Write {
                    at: event["requestReceivedTimestamp"].as_str()?.parse().ok()?,
                    ended: event["stageTimestamp"].as_str()?.parse().ok()?,
                    pod_uid: event["user"]["extra"]["authentication.kubernetes.io/pod-uid"][0]
                        .as_str()
                        .map(str::to_owned),
                    resource: resource.to_owned(),
                    namespace: object["namespace"].as_str().unwrap_or_default().to_owned(),
                    accepted: matches!(event["responseStatus"]["code"].as_i64(), Some(200..300)),
                    name: object["name"].as_str().unwrap_or_default().to_owned(),
                })
            })
            .filter(|write| write.at >= since)
            .collect())
    }

    /// Returns the events whose line contains `word`. Lines are filtered before they are parsed, because the log is
    /// large.
    fn events<'a>(&self, word: &'a str) -> Result<impl Iterator<Item = Value> + use<'a>> {
        let text = std::fs::read_to_string(&self.path)
            .with_context(|| format!("reading {}", self.path.display()))?;
        let lines: Vec<String> = text
            .lines()
            .filter(|line| line.contains(word))
            .map(str::to_owned)
            .collect();
        Ok(lines
            .into_iter()
            .filter_map(|line| serde_json::from_str(&line).ok()))
    }

    /// Returns the accepted writes of the scale of `namespace`/`name` that arrived at or after `since`, in order.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn scale_writes(
        &self,
        namespace: &str,
        name: &str,
        since: Timestamp,
    ) -> Result<Vec<ScaleWrite>> {
        let mut writes = self.scale_requests(namespace, name, since)?;
        writes.retain(ScaleWrite::accepted);
        Ok(writes)
    }

    /// Returns all requests to write the scale of `namespace`/`name` that arrived at or after `since`, in order,
    /// including rejected ones. The API server logs a request once it is completed.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn scale_requests(
        &self,
        namespace: &str,
        name: &str,
        since: Timestamp,
    ) -> Result<Vec<ScaleWrite>> {
        let mut writes = self.scale_requests_in(namespace, since)?;
        writes.retain(|write| write.name == name);
        Ok(writes)
    }

    /// Like [`scale_requests`](Self::scale_requests), for all objects in `namespace`.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn scale_requests_in(&self, namespace: &str, since: Timestamp) -> Result<Vec<ScaleWrite>> {
        let mut writes: Vec<ScaleWrite> = self
            .events("\"subresource\":\"scale\"")?
            .filter(|event| {
                let object = &event["objectRef"];
                event["stage"] == "ResponseComplete"
                    && (event["verb"] == "patch" || event["verb"] == "update")
                    && object["subresource"] == "scale"
                    && object["namespace"] == namespace
            })
            .filter_map(|event| {
                Some(ScaleWrite {
                    name: event["objectRef"]["name"].as_str()?.to_owned(),
                    at: event["requestReceivedTimestamp"].as_str()?.parse().ok()?,
                    ended: event["stageTimestamp"].as_str()?.parse().ok()?,
                    replicas: requested_replicas(&event["requestObject"])?,
                    user_agent: event["userAgent"].as_str().unwrap_or_default().to_owned(),
                    code: event["responseStatus"]["code"].as_i64().unwrap_or_default(),
                })
            })
            .filter(|write| write.at >= since)
            .collect();
        writes.sort_by_key(|write| write.at);
        Ok(writes)
    }
}

/// Returns the replicas that a merge patch, a JSON patch or an update of a scale sets.
#[must_use]
pub fn requested_replicas(request: &Value) -> Option<i64> {
    let spec = match request.as_array() {
        Some(operations) => &operations.last()?["value"],
        None => &request["spec"],
    };
    spec["replicas"].as_i64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_agent_names_the_leader() {
        let write = |user_agent: &str| ScaleWrite {
            name: String::new(),
            at: Timestamp::UNIX_EPOCH,
            ended: Timestamp::UNIX_EPOCH,
            replicas: 1,
            user_agent: user_agent.into(),
            code: 200,
        };
        let ours = write("neap/0.1.0 (neap-coordinator-1; leader 7.12)");
        assert_eq!(ours.leader(), Some((7, 12)));
        assert_eq!(ours.pod(), Some("neap-coordinator-1"));
        let other = write("kubectl/v1.36.0");
        assert_eq!((other.leader(), other.pod()), (None, None));
    }

    #[test]
    fn the_replicas_are_read_from_each_kind_of_request() {
        let merge = serde_json::json!({"spec": {"replicas": 3}});
        let json = serde_json::json!([
            {"op": "test", "path": "/spec", "value": {"replicas": 1}},
            {"op": "replace", "path": "/spec", "value": {"replicas": 3}},
        ]);
        assert_eq!(
            [merge, json].map(|request| requested_replicas(&request)),
            [Some(3); 2]
        );
    }
}

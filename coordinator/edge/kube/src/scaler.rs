//! Reads and writes the scale subresource of targets.
//!
//! A write is one PATCH, which is never retried here. It carries a precondition, so that the API server refuses it if the
//! object has changed since the decision, and the time that it may take. Audit logs show the field manager `neap`, and a
//! User-Agent with the pod and the term of its leadership.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{Request, Response, StatusCode};
use k8s_openapi::api::autoscaling::v1::Scale as KubeScale;
use kube::Client;
use kube::client::Body;
use neap_api::sleep_record;
use neap_cluster::{
    FIELD_MANAGER, Precondition, Scale, ScaleError, ScaleResource, Scaler, TargetProblem,
    UpdatedScale,
};
use neap_consensus::LeaderId;
use neap_kube_access::{DEFAULT_RETRY_AFTER, Discovery, retry_after, scale_path, status_message};
use neap_units::TargetRef;
use neap_units::clock::{BootTime, Clock};
use serde_json::{Value, json};

use crate::user_agent;

/// Timeout of a read. A write has the deadline that the caller gives.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const JSON_PATCH: &str = "application/json-patch+json";

struct Patch {
    query: String,
    content_type: &'static str,
    body: Value,
}

/// Reads and writes scales through an API server.
pub struct KubeScaler {
    client: Client,
    discovery: Arc<Discovery>,
    clock: Arc<dyn Clock>,
    pod_name: String,
}

impl KubeScaler {
    /// Creates a scaler for the pod `pod_name`. `client` must not retry requests.
    pub fn new(
        client: Client,
        discovery: Arc<Discovery>,
        clock: Arc<dyn Clock>,
        pod_name: &str,
    ) -> Self {
        Self {
            client,
            discovery,
            clock,
            pod_name: pod_name.to_owned(),
        }
    }

    async fn resolve(&self, target: &TargetRef) -> Result<Arc<ScaleResource>, ScaleError> {
        self.discovery
            .resolve_in_group(target)
            .await
            .map_err(|problem| match problem {
                TargetProblem::Unreadable { reason, .. } => ScaleError::Unreachable(reason),
                _ => ScaleError::NoScaleSubresource {
                    kind: format!("{}/{}.{}", target.group, target.version, target.kind),
                },
            })
    }

    async fn patch_in_time(
        &self,
        target: &TargetRef,
        patch: Patch,
        leader: LeaderId,
        deadline: BootTime,
    ) -> Result<UpdatedScale, ScaleError> {
        let remaining = deadline.since(self.clock.boottime());
        if remaining.is_zero() {
            return Err(ScaleError::Timeout);
        }
        tokio::time::timeout(remaining, self.patch(target, patch, leader, deadline))
            .await
            .unwrap_or(Err(ScaleError::Timeout))
    }

    async fn patch(
        &self,
        target: &TargetRef,
        patch: Patch,
        leader: LeaderId,
        deadline: BootTime,
    ) -> Result<UpdatedScale, ScaleError> {
        let resource = self.resolve(target).await?;
        let Patch {
            query,
            content_type,
            body,
        } = patch;
        let remaining = deadline.since(self.clock.boottime()).as_millis().max(1);
        let request = Request::patch(format!(
            "{}?{query}&timeout={remaining}ms",
            scale_path(&resource, target)
        ))
        .header(CONTENT_TYPE, content_type)
        .header(USER_AGENT, user_agent(&self.pod_name, Some(leader)))
        .body(Body::from(body.to_string().into_bytes()))
        .map_err(|error| ScaleError::Unreachable(error.to_string()))?;
        let response = self.send(request).await?;
        let is_invalid = response.status() == StatusCode::UNPROCESSABLE_ENTITY;
        if is_invalid && content_type == JSON_PATCH {
            // The `test` operation failed.
            return Err(ScaleError::Conflict);
        }
        let scale = parse_response(response).await?;
        Ok(UpdatedScale {
            replicas: scale.replicas,
            resource_version: scale.resource_version,
        })
    }

    async fn get(&self, target: &TargetRef) -> Result<Scale, ScaleError> {
        let resource = self.resolve(target).await?;
        let request = Request::get(scale_path(&resource, target))
            .body(Body::empty())
            .map_err(|error| ScaleError::Unreachable(error.to_string()))?;
        match parse_response(self.send(request).await?).await {
            // `Scaler::read` must not return a conflict.
            Err(ScaleError::Conflict) => Err(ScaleError::Unreachable(
                "the API server responded to a GET with 409".to_owned(),
            )),
            result => result,
        }
    }

    async fn send(&self, request: Request<Body>) -> Result<Response<Body>, ScaleError> {
        let response = self.client.send(request).await;
        response.map_err(|error| unreachable_error(&error))
    }
}

impl Scaler for KubeScaler {
    fn read<'a>(&'a self, target: &'a TargetRef) -> BoxFuture<'a, Result<Scale, ScaleError>> {
        Box::pin(async move {
            tokio::time::timeout(READ_TIMEOUT, self.get(target))
                .await
                .unwrap_or(Err(ScaleError::Timeout))
        })
    }

    fn write<'a>(
        &'a self,
        target: &'a TargetRef,
        replicas: i32,
        precondition: Precondition<'a>,
        leader: LeaderId,
        deadline: BootTime,
    ) -> BoxFuture<'a, Result<UpdatedScale, ScaleError>> {
        let (content_type, body) = patch_body(replicas, precondition);
        let patch = Patch {
            query: format!("fieldManager={FIELD_MANAGER}"),
            content_type,
            body,
        };
        Box::pin(self.patch_in_time(target, patch, leader, deadline))
    }

    fn put_to_sleep<'a>(
        &'a self,
        target: &'a TargetRef,
        replicas_before: i32,
        resource_version: &'a str,
        leader: LeaderId,
        deadline: BootTime,
    ) -> BoxFuture<'a, Result<UpdatedScale, ScaleError>> {
        let manager = sleep_record::field_manager(replicas_before);
        // A Scale omits 0 replicas. So after any other kind of patch, no manager would own the field.
        let patch = Patch {
            query: format!("fieldManager={manager}&force=true"),
            content_type: "application/apply-patch+yaml",
            body: json!({
                "apiVersion": "autoscaling/v1",
                "kind": "Scale",
                "metadata": {"name": &*target.name, "namespace": &*target.namespace, "resourceVersion": resource_version},
                "spec": {"replicas": 0},
            }),
        };
        Box::pin(self.patch_in_time(target, patch, leader, deadline))
    }
}

/// Returns the content type and the body of a PATCH that sets the replicas if `precondition` holds.
fn patch_body(replicas: i32, precondition: Precondition<'_>) -> (&'static str, Value) {
    match precondition {
        Precondition::ResourceVersion(version) => {
            let body = json!({
                "metadata": {"resourceVersion": version},
                "spec": {"replicas": replicas},
            });
            ("application/merge-patch+json", body)
        }
        Precondition::Replicas(observed) => {
            // The API server omits `replicas` if it is 0, and a test of a missing field would fail. `replicas` is the
            // only field of the spec.
            let spec = if observed == 0 {
                json!({})
            } else {
                json!({"replicas": observed})
            };
            let body = json!([
                {"op": "test", "path": "/spec", "value": spec},
                {"op": "replace", "path": "/spec", "value": {"replicas": replicas}},
            ]);
            (JSON_PATCH, body)
        }
    }
}

async fn parse_response(response: Response<Body>) -> Result<Scale, ScaleError> {
    let (parts, body) = response.into_parts();
    let bytes = body
        .collect_bytes()
        .await
        .map_err(|error| ScaleError::Unreachable(error.to_string()))?;
    if parts.status.is_success() {
        let scale: KubeScale = serde_json::from_slice(&bytes).map_err(|error| {
            ScaleError::Unreachable(format!("response is not a Scale: {error}"))
        })?;
        return Ok(scale_from(scale));
    }
    let retry_after = retry_after(&parts.headers);
    Err(error_of(parts.status, retry_after, &message_of(&bytes)))
}

fn scale_from(scale: KubeScale) -> Scale {
    let status = scale.status.unwrap_or_default();
    Scale {
        // The API server omits the field if it is 0.
        replicas: scale.spec.and_then(|spec| spec.replicas).unwrap_or(0),
        status_replicas: status.replicas,
        selector: status.selector.filter(|selector| !selector.is_empty()),
        resource_version: scale.metadata.resource_version.unwrap_or_default(),
    }
}

/// Returns the `message` of a Status, or the first 200 characters of any other body.
fn message_of(bytes: &[u8]) -> String {
    let start = || String::from_utf8_lossy(bytes).chars().take(200).collect();
    status_message(bytes).unwrap_or_else(start)
}

/// Converts an error response. `message` is the text of the API server.
fn error_of(status: StatusCode, retry_after: Option<Duration>, message: &str) -> ScaleError {
    match status {
        StatusCode::CONFLICT => ScaleError::Conflict,
        StatusCode::NOT_FOUND => ScaleError::NotFound,
        StatusCode::TOO_MANY_REQUESTS => ScaleError::Throttled {
            retry_after: retry_after.unwrap_or(DEFAULT_RETRY_AFTER),
        },
        StatusCode::GATEWAY_TIMEOUT => ScaleError::Timeout,
        status if status.is_server_error() => match retry_after {
            Some(retry_after) => ScaleError::Throttled { retry_after },
            None => ScaleError::Unreachable(format!("{status}: {message}")),
        },
        _ => ScaleError::Forbidden(message.to_owned()),
    }
}

/// Converts the error of a request that got no response.
fn unreachable_error(error: &kube::Error) -> ScaleError {
    // The innermost error has the cause. The outer text is only "service error".
    let mut text = error.to_string();
    let mut source = std::error::Error::source(error);
    while let Some(inner) = source {
        text = inner.to_string();
        source = inner.source();
    }
    ScaleError::Unreachable(text)
}

#[cfg(test)]
#[path = "scaler_test.rs"]
mod tests;

//! Requests to the metrics APIs, and for the versions of a group. Other servers may answer them through the API server,
//! so time and size are limited.

use std::time::Duration;

use http::StatusCode;
use http_body_util::{BodyExt, Limited};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIGroup;
use kube::Client;
use kube::client::Body;
use neap_api::validate::is_object_name;
use neap_cluster::UsageError;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde::de::DeserializeOwned;

use crate::{DEFAULT_RETRY_AFTER, retry_after, status_message};

/// Time limit of one read, with all its requests.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response. The usage of a pod has about 700 bytes, most of them labels.
pub const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// Number of characters that are kept of an error.
const MAX_MESSAGE_LENGTH: usize = 500;
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Why a request has no result.
pub enum RequestError {
    /// Has no message if nobody serves the API.
    NotFound(Option<String>),
    /// With the message of the server.
    Forbidden(String),
    /// With the time that the server has asked to wait.
    Throttled(String, Duration),
    /// Any other failure, with its message.
    Other(String),
}

impl RequestError {
    /// Creates [`Self::Other`] with a message of limited length.
    pub fn other(reason: impl ToString) -> Self {
        Self::Other(shorten(&reason.to_string()))
    }
}

impl From<RequestError> for UsageError {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::NotFound(_) => Self::NotServed,
            RequestError::Forbidden(message) => Self::Forbidden(message),
            RequestError::Throttled(message, _) | RequestError::Other(message) => {
                Self::Unavailable(message)
            }
        }
    }
}

/// Reads the JSON at `url`.
pub async fn get<T: DeserializeOwned>(client: &Client, url: &str) -> Result<T, RequestError> {
    let request = http::Request::get(url).body(Body::empty());
    let response = client.send(request.map_err(RequestError::other)?).await;
    let (parts, body) = response.map_err(RequestError::other)?.into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
    let body = body.map_err(RequestError::other)?.to_bytes();
    if parts.status.is_success() {
        return serde_json::from_slice(&body).map_err(RequestError::other);
    }
    let message = status_message(&body).as_deref().map(shorten);
    let code = || parts.status.to_string();
    Err(match parts.status {
        StatusCode::NOT_FOUND => RequestError::NotFound(message),
        StatusCode::FORBIDDEN => RequestError::Forbidden(message.unwrap_or_else(code)),
        StatusCode::TOO_MANY_REQUESTS => {
            let delay = retry_after(&parts.headers).unwrap_or(DEFAULT_RETRY_AFTER);
            RequestError::Throttled(message.unwrap_or_else(code), delay)
        }
        _ => RequestError::Other(message.unwrap_or_else(code)),
    })
}

/// Returns the versions of an API group, the preferred one first.
pub async fn served_versions(client: &Client, group: &str) -> Result<Vec<String>, RequestError> {
    // It becomes part of a path.
    if !is_object_name(group) {
        return Err(RequestError::NotFound(None));
    }
    let APIGroup {
        mut versions,
        preferred_version,
        ..
    } = match get(client, &format!("/apis/{group}")).await {
        Err(RequestError::NotFound(_)) => return Err(RequestError::NotFound(None)),
        result => result?,
    };
    versions.sort_by_key(|one| Some(one) != preferred_version.as_ref());
    Ok(versions.into_iter().map(|one| one.version).collect())
}

/// Runs `read` within the time limit.
pub async fn in_time<T>(read: impl Future<Output = T>) -> Result<T, RequestError> {
    let result = tokio::time::timeout(TIMEOUT, read).await;
    result.map_err(|_| RequestError::Other(format!("no response within {} s", TIMEOUT.as_secs())))
}

/// Escapes a segment of a path, or the value of a parameter.
pub fn escape(text: &str) -> PercentEncode<'_> {
    utf8_percent_encode(text, RESERVED)
}

fn shorten(message: &str) -> String {
    message.chars().take(MAX_MESSAGE_LENGTH).collect()
}

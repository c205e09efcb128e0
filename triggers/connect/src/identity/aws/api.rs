//! The JSON and Query protocols of AWS.

use reqwest::RequestBuilder;
use reqwest::header::CONTENT_TYPE;
use serde_json::Value;

use super::AwsSigner;
use crate::http::{Http, Response};
use crate::poll_error::PollError;

// Most errors have the status 400. Their codes are shown only if they are known, because errors never quote a server.
const STALE_KEYS: &[&str] = &["ExpiredToken", "InvalidClientTokenId", "UnrecognizedClient"];
const REFUSED_LOGIN: &[&str] = &[
    "AccessDenied",
    UNVERIFIED_TOKEN,
    "InvalidSignature",
    "SignatureDoesNotMatch",
];
const REFUSED_QUERY: &[&str] = &[
    "InvalidParameter",
    "NonExistentQueue",
    "QueueDoesNotExist",
    "ResourceNotFound",
    "ValidationError",
    "ValidationException",
];
const THROTTLED: &[&str] = &[
    "LimitExceeded",
    "ProvisionedThroughputExceeded",
    "RequestThrottled",
    "Throttling",
];
/// STS also gives this code when it could not fetch the keys of the cluster.
const UNVERIFIED_TOKEN: &str = "InvalidIdentityToken";

/// The API of one service in one region.
pub struct AwsApi {
    pub(super) http: Http,
    pub(super) url: String,
}

impl AwsApi {
    /// Creates a client for `endpoint`, or for the API of the signer's service if that is empty.
    #[must_use]
    pub fn new(http: Http, signer: AwsSigner, endpoint: &str) -> Self {
        let url = match endpoint {
            "" => signer.api_url.clone(),
            url => url.to_owned(),
        };
        Self {
            http: http.with_authorizer(signer),
            url,
        }
    }

    /// Calls an operation such as `AmazonSQS.GetQueueAttributes`, with version `1.0` or `1.1` of the JSON protocol.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn call_json(
        &self,
        version: &str,
        operation: &str,
        input: &Value,
    ) -> Result<Value, PollError> {
        let request = self
            .http
            .post(&self.url)
            .header(CONTENT_TYPE, format!("application/x-amz-json-{version}"))
            .header("x-amz-target", operation)
            .body(input.to_string());
        self.send(request).await?.json()
    }

    /// Calls an action with the Query protocol, which responds with XML. Empty parameters are left out.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn call_query(&self, parameters: &[(&str, &str)]) -> Result<Response, PollError> {
        let mut form = parameters.to_vec();
        form.retain(|(_, value)| !value.is_empty());
        self.send(self.http.post_form(&self.url, &form)).await
    }

    async fn send(&self, request: RequestBuilder) -> Result<Response, PollError> {
        let response = self.http.send_repeatable(request, is_transient).await?;
        let Err(by_status) = response.success() else {
            return Ok(response);
        };
        let source_name = self.http.source_name;
        let body = String::from_utf8_lossy(&response.body);
        let find = |codes: &[&'static str]| codes.iter().copied().find(|code| body.contains(code));
        if let (Some(_), Some(signer)) = (find(STALE_KEYS), &self.http.authorizer) {
            signer.discard();
        }
        Err(
            if let Some(code) = find(STALE_KEYS).or(find(REFUSED_LOGIN)) {
                PollError::login(source_name, code)
            } else if let Some(code) = find(REFUSED_QUERY) {
                PollError::refused(source_name, code)
            } else if find(THROTTLED).is_some() {
                PollError::RateLimited { source_name }
            } else {
                by_status
            },
        )
    }
}

fn is_transient(response: &Response) -> bool {
    if !response.status().is_client_error() {
        return false;
    }
    let body = String::from_utf8_lossy(&response.body);
    body.contains(UNVERIFIED_TOKEN) || THROTTLED.iter().any(|code| body.contains(code))
}

//! The client through which controllers read and write objects as JSON.
//!
//! No request is retried here. After a 429 response, calls fail without a request until the delay that the server
//! requested has passed.

use std::sync::Arc;
use std::time::Duration;

use http::header::CONTENT_TYPE;
use http::request::Builder;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use kube::client::Body;
use kube::core::ListMeta;
use kube::{Client, Resource};
use neap_cluster::{ApiError, FIELD_MANAGER, Selector};
use neap_kube_access::{DEFAULT_RETRY_AFTER, retry_after, status_message};
use neap_units::ObjectKey;
use neap_units::clock::{BootTime, Clock};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{AnyReplica, LeaderLease, Permit};

/// Timeout of one request.
pub const TIMEOUT: Duration = Duration::from_secs(10);

const MAX_RESPONSE_BYTES: usize = 32 << 20;

/// Objects per page of a list, and the maximum number of objects.
const PAGE_SIZE: usize = 500;
const MAX_OBJECTS: usize = 50_000;
/// So many of the largest objects that etcd stores fit into one response.
const SMALL_PAGE_SIZE: usize = 16;

/// What a value in a query must not contain.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
pub(crate) const JSON: &str = "application/json";
const MERGE_PATCH: &str = "application/merge-patch+json";
const STRATEGIC_PATCH: &str = "application/strategic-merge-patch+json";
const APPLY_PATCH: &str = "application/apply-patch+yaml";

/// A response that blames the request.
#[derive(Debug, Clone)]
pub struct ApiRefusal {
    /// The HTTP status code.
    pub code: u16,
    /// The API server's message.
    pub message: String,
}

/// Sends requests to an API server. A 429 pauses only the client that has received it, so controllers have one each.
///
/// All requests but GET need the [`Permit`]. With the [`LeaderLease`] they wait while that is late, and fail without a tenure.
pub struct ApiClient<P = LeaderLease> {
    client: Client,
    permit: P,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) pod_name: String,
    /// For Events, and for all else. A flow schema may limit Events by themselves.
    throttled_until: Arc<[Mutex<Option<BootTime>>; 2]>,
}

impl<P: Permit> ApiClient<P> {
    /// Creates a client. Events name `pod_name` as their reporter.
    pub fn new(client: Client, clock: Arc<dyn Clock>, pod_name: &str, permit: P) -> Self {
        Self {
            client,
            permit,
            clock,
            pod_name: pod_name.to_owned(),

            throttled_until: Arc::default(),
        }
    }

    /// Returns the reporter of its Events.
    pub fn pod_name(&self) -> &str {
        &self.pod_name
    }

    /// Returns a client that needs no lease, and is paused by the same 429.
    pub fn for_any_replica(&self) -> ApiClient<AnyReplica> {
        ApiClient {
            throttled_until: self.throttled_until.clone(),
            ..ApiClient::new(
                self.client.clone(),
                self.clock.clone(),
                &self.pod_name,
                AnyReplica,
            )
        }
    }

    /// Sends one request and returns the JSON of the response, or null if the response is not JSON.
    pub(crate) async fn send(
        &self,
        request: Builder,
        body: Option<Value>,
    ) -> Result<Value, ApiError> {
        let response = self.exchange(request, body).await?;
        Ok(serde_json::from_slice(&response).unwrap_or(Value::Null))
    }

    /// Sends one request and returns the body of a successful response.
    async fn exchange(&self, request: Builder, body: Option<Value>) -> Result<Vec<u8>, ApiError> {
        let response = self.submit(request, body).await?;
        response.map_err(|refusal| match refusal.code {
            404 => ApiError::NotFound,
            // The token or the continuation of a list has expired, so the same request can succeed later.
            401 | 410 => ApiError::Unreachable(refusal.message),
            _ => ApiError::Refused(refusal.message),
        })
    }

    /// Like [`exchange`](Self::exchange), but returns all of a refusal.
    async fn submit(
        &self,
        request: Builder,
        body: Option<Value>,
    ) -> Result<Result<Vec<u8>, ApiRefusal>, ApiError> {
        let is_read = request.method_ref() == Some(&Method::GET);
        let sending = Box::pin(self.transmit(request, body));
        if is_read {
            sending.await
        } else {
            self.permit.guard(sending).await
        }
    }

    async fn transmit(
        &self,
        request: Builder,
        body: Option<Value>,
    ) -> Result<Result<Vec<u8>, ApiRefusal>, ApiError> {
        let now = self.clock.boottime();
        let path = request.uri_ref().map_or("", |uri| uri.path());
        let throttled_until =
            &self.throttled_until[usize::from(!path.starts_with("/apis/events.k8s.io/"))];
        if let Some(until) = throttled_until.lock().filter(|until| *until > now) {
            return Err(ApiError::Throttled {
                retry_after: until.since(now),
            });
        }
        let body = body.map_or_else(Body::empty, |body| {
            Body::from(body.to_string().into_bytes())
        });
        let request = request
            .body(body)
            .map_err(|error| ApiError::Unreachable(error.to_string()))?;
        let exchange = async {
            let (parts, body) = self.client.send(request).await?.into_parts();
            let bytes = Limited::new(body, MAX_RESPONSE_BYTES)
                .collect()
                .await
                .map_err(kube::Error::Service)?
                .to_bytes();
            Ok::<_, kube::Error>((parts, bytes))
        };
        let (parts, bytes) = tokio::time::timeout(TIMEOUT, exchange)
            .await
            .map_err(|_| {
                ApiError::Unreachable(format!("no response within {} s", TIMEOUT.as_secs()))
            })?
            .map_err(|error| ApiError::Unreachable(error.to_string()))?;
        let status = parts.status;
        let retry_after = retry_after(&parts.headers).unwrap_or(DEFAULT_RETRY_AFTER);
        if status.is_success() {
            return Ok(Ok(bytes.into()));
        }
        let message = status_message(&bytes).unwrap_or_else(|| status.to_string());
        match status {
            StatusCode::TOO_MANY_REQUESTS => {
                let mut until = throttled_until.lock();
                *until = (*until).max(Some(self.clock.boottime() + retry_after));
                Err(ApiError::Throttled { retry_after })
            }
            status if status.is_server_error() => Err(ApiError::Unreachable(message)),
            status => Ok(Err(ApiRefusal {
                code: status.as_u16(),
                message,
            })),
        }
    }

    /// Reads an object or a list. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn get(&self, path: &str) -> Result<Option<Value>, ApiError> {
        match self.send(Request::get(path), None).await {
            Err(ApiError::NotFound) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Lists the objects at `path` that have a label. The list is at least as new as the call.
    ///
    /// # Errors
    /// [`ApiError`], also if an object cannot be decoded or there are more than 50,000.
    pub async fn list<T: DeserializeOwned>(
        &self,
        path: &str,
        (key, value): (&str, &str),
    ) -> Result<Vec<T>, ApiError> {
        self.list_pages(path, &format!("{key}={value}"), PAGE_SIZE)
            .await
    }

    /// The same for the objects that match a `selector`.
    ///
    /// # Errors
    /// As for [`list`](Self::list).
    pub async fn list_matching<T: DeserializeOwned>(
        &self,
        path: &str,
        selector: &Selector,
    ) -> Result<Vec<T>, ApiError> {
        self.list_pages(path, &selector.to_string(), PAGE_SIZE)
            .await
    }

    /// Lists all objects at `path`, in pages that no tenant can make too large.
    ///
    /// # Errors
    /// As for [`list`](Self::list).
    pub async fn list_all<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, ApiError> {
        self.list_pages(path, "", SMALL_PAGE_SIZE).await
    }

    async fn list_pages<T: DeserializeOwned>(
        &self,
        path: &str,
        selector: &str,
        page_size: usize,
    ) -> Result<Vec<T>, ApiError> {
        #[derive(Deserialize)]
        struct Page<T> {
            metadata: ListMeta,
            items: Vec<T>,
        }
        let (mut objects, mut next) = (Vec::new(), String::new());
        for _ in 0..MAX_OBJECTS / page_size {
            let request = Request::get(format!(
                "{path}?labelSelector={}&limit={page_size}&continue={next}",
                utf8_percent_encode(selector, RESERVED)
            ));
            let page = self.exchange(request, None).await?;
            let page: Page<T> = serde_json::from_slice(&page)
                .map_err(|error| ApiError::Unreachable(error.to_string()))?;
            objects.extend(page.items);
            next = page.metadata.continue_.unwrap_or_default();
            if next.is_empty() {
                return Ok(objects);
            }
        }
        Err(ApiError::Refused(format!(
            "more than {} objects",
            objects.len()
        )))
    }

    /// Sends a merge patch as Neap's field manager.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn patch(&self, path: &str, patch: Value) -> Result<Value, ApiError> {
        let path = format!("{path}?fieldManager={FIELD_MANAGER}");
        let request = Request::patch(path).header(CONTENT_TYPE, MERGE_PATCH);
        self.send(request, Some(patch)).await
    }

    /// Applies `status` to the status of an object as a merge patch: null removes a field.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn merge_status<K: Resource<DynamicType = ()>>(
        &self,
        key: &ObjectKey,
        status: &Value,
    ) -> Result<(), ApiError> {
        let path = object_path::<K>(key) + "/status";
        self.patch(&path, json!({"status": status})).await.map(drop)
    }

    /// Sends a strategic merge patch as the field manager `manager`. Returns the refusal, if there is one.
    ///
    /// # Errors
    /// [`ApiError::Throttled`] and [`ApiError::Unreachable`].
    pub async fn patch_as(
        &self,
        manager: &str,
        path: &str,
        patch: Value,
    ) -> Result<Option<ApiRefusal>, ApiError> {
        let manager = utf8_percent_encode(manager, NON_ALPHANUMERIC);
        let path = format!("{path}?fieldManager={manager}");
        let request = Request::patch(path).header(CONTENT_TYPE, STRATEGIC_PATCH);
        Ok(self.submit(request, Some(patch)).await?.err())
    }

    /// Creates or updates an object by server-side apply, and takes over its fields.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn apply(&self, path: &str, object: Value) -> Result<Value, ApiError> {
        let path = format!("{path}?fieldManager={FIELD_MANAGER}&force=true");
        let request = Request::patch(path).header(CONTENT_TYPE, APPLY_PATCH);
        self.send(request, Some(object)).await
    }

    /// Creates an object in the collection at `path`.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn create(&self, path: &str, object: Value) -> Result<Value, ApiError> {
        let path = format!("{path}?fieldManager={FIELD_MANAGER}");
        self.send(Request::post(path).header(CONTENT_TYPE, JSON), Some(object))
            .await
    }

    /// Deletes an object if it exists.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn delete(&self, path: &str) -> Result<(), ApiError> {
        ignore_not_found(self.send(Request::delete(path), None).await)
    }
}

/// Returns the path of an object in the API. The key of a cluster-scoped one has an empty namespace.
pub fn object_path<K: Resource<DynamicType = ()>>(key: &ObjectKey) -> String {
    let namespace = Some(&*key.namespace).filter(|namespace| !namespace.is_empty());
    format!("{}/{}", K::url_path(&(), namespace), key.name)
}

/// Lets a write succeed whose object is gone.
///
/// # Errors
/// All other errors of `result`.
pub fn ignore_not_found(result: Result<Value, ApiError>) -> Result<(), ApiError> {
    match result {
        Ok(_) | Err(ApiError::NotFound) => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
#[path = "api_client_test.rs"]
mod tests;

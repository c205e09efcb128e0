//! Records a request in the metrics and the access log.

use std::net::IpAddr;
use std::sync::Arc;

use http::{HeaderMap, Method, Request, StatusCode, Version, header};
use tokio::time::Instant;

use super::answer::Failure;
use crate::metrics::RouteMetrics;

/// Status of a request whose client left before the response began, as in nginx.
const CLIENT_CLOSED: u16 = 499;
/// Maximum length of a text from the client in the log.
const MAX_TEXT: usize = 512;

/// Records a request when it is dropped.
#[derive(Debug)]
pub(super) struct Observation {
    route: Arc<RouteMetrics>,
    method: Method,
    pub(super) arrival: Instant,
    pub(super) status: Option<StatusCode>,
    /// Size of the response's body so far.
    pub(super) bytes: usize,
    pub(super) cold_start: bool,
    pub(super) log: Option<Box<LogEntry>>,
}

/// What only the access log needs.
#[derive(Debug)]
pub(super) struct LogEntry {
    client: IpAddr,
    version: Version,
    host: String,
    /// Without the query, which may have credentials.
    path: String,
    user_agent: String,
    trace_id: Option<String>,
    /// Why no endpoint has answered.
    failure: Option<String>,
}

impl Observation {
    /// Starts with the arrival of a request.
    pub(super) fn new(route: Arc<RouteMetrics>, method: Method) -> Self {
        route.concurrency.inc();
        Self {
            route,
            method,
            arrival: Instant::now(),
            status: None,
            bytes: 0,
            cold_start: false,
            log: None,
        }
    }

    /// Records why no endpoint has answered.
    pub(super) fn fail(&mut self, failure: &Failure) {
        tracing::debug!(%failure, route = self.route.name, "request not forwarded");
        if !matches!(failure, Failure::ClientClosed) {
            self.status = Some(failure.status());
        }
        if let Some(log) = &mut self.log {
            log.failure = Some(failure.to_string());
        }
    }
}

impl LogEntry {
    pub(super) fn new<B>(request: &Request<B>, host: &str, client: IpAddr) -> Box<Self> {
        let short = |text: &str| text.chars().take(MAX_TEXT).collect();
        let user_agent = request.headers().get(header::USER_AGENT);
        Box::new(Self {
            client,
            version: request.version(),
            host: short(host),
            path: short(request.uri().path()),
            user_agent: short(
                user_agent
                    .and_then(|value| value.to_str().ok())
                    .unwrap_or_default(),
            ),
            trace_id: trace_id(request.headers()).map(str::to_owned),
            failure: None,
        })
    }
}

/// Returns the id of the trace, from W3C Trace Context or B3.
fn trace_id(headers: &HeaderMap) -> Option<&str> {
    [("traceparent", 1), ("b3", 0), ("x-b3-traceid", 0)]
        .into_iter()
        .find_map(|(name, field)| {
            let id = headers.get(name)?.to_str().ok()?.split('-').nth(field)?;
            (matches!(id.len(), 16 | 32) && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
                .then_some(id)
        })
}

impl Drop for Observation {
    fn drop(&mut self) {
        let status = self
            .status
            .or(CLIENT_CLOSED.try_into().ok())
            .unwrap_or_default();
        let duration = self.arrival.elapsed();
        self.route.concurrency.dec();
        self.route.record(&self.method, status, duration);
        let Some(log) = &self.log else { return };
        tracing::info!(
            target: "access",
            client = %log.client,
            method = %self.method,
            host = log.host,
            path = log.path,
            version = ?log.version,
            status = status.as_u16(),
            bytes = self.bytes,
            seconds = duration.as_secs_f64(),
            namespace = self.route.namespace,
            route = self.route.name,
            cold_start = self.cold_start,
            user_agent = log.user_agent,
            trace_id = log.trace_id,
            failure = log.failure,
            "request"
        );
    }
}

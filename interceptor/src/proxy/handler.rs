//! Answers one request.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, Version, header};
use hyper::body::{Body, Incoming};
use hyper::upgrade::OnUpgrade;
use neap_proto::http::Overflow;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::answer::Failure;
use super::client::Client;
use super::forward::Forwarding;
use super::framing::has_unknown_coding;
use super::headers::{
    is_grpc, is_health_check, prepare_request, prepare_response, requested_upgrade,
};
use super::idle::IdleConnections;
use super::observation::{LogEntry, Observation};
use super::response_body::ResponseBody;
use super::settings::STREAM_WINDOW;
use super::target::Target;
use super::timeouts::Timeouts;
use super::tunnel;
use crate::balancer::{Admission, Visit};
use crate::latency::{Stopwatch, begins_stream};
use crate::metrics::Metrics;
use crate::routes::{Routes, ServedRoute};
use crate::static_response::StaticResponse;
use crate::upstream::{Expectation, InUse, Protocol, RequestBody, Sent, Transport, Wanted};

/// Says whether a request had to wait for an endpoint to become ready.
const COLD_START: HeaderName = HeaderName::from_static("x-keda-http-cold-start");

/// What the environment determines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// For routes without limits of their own.
    pub(crate) timeouts: Timeouts,
    /// Maximum time for which a client may keep the interceptor waiting.
    pub(crate) client_timeout: Duration,
    /// Maximum time between the requests of a connection.
    pub(crate) idle_timeout: Duration,
    /// Add `X-KEDA-HTTP-Cold-Start` to responses.
    pub(crate) cold_start_header: bool,
    /// Log each request.
    pub(crate) log_requests: bool,
}

/// Forwards requests to the endpoints of their routes.
#[derive(Debug)]
pub(crate) struct Proxy {
    pub(crate) routes: Arc<Routes>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) options: Options,
    /// Set when clients should use other interceptors.
    pub(crate) is_draining: AtomicBool,
    /// Set by each request for a route that arrives even so.
    pub(crate) is_still_used: AtomicBool,
    /// Connections, also those with another protocol.
    pub(crate) connections: TaskTracker,
    pub(crate) idle: IdleConnections,
    /// Cancelled when requests can no longer wait for endpoints.
    pub(crate) stop_waiting: CancellationToken,
    /// Cancelled when the remaining connections have to end.
    pub(crate) abort: CancellationToken,
}

/// What lasts from the arrival of a request to the end of its response. The metrics are updated before the
/// request stops counting as in flight.
#[derive(Debug)]
pub(crate) struct InFlight {
    pub(super) observation: Observation,
    reserved: Box<Reserved>,
}

impl InFlight {
    pub(super) fn stopwatch(&mut self) -> Option<&mut Stopwatch> {
        self.reserved.visit.stopwatch.as_deref_mut()
    }

    pub(super) fn mark_as_stream(&mut self) {
        self.reserved.visit.mark_as_stream();
    }
}

/// What a forwarded request occupies. The connection is free before the next request gets the endpoint.
#[derive(Debug)]
struct Reserved {
    _connection: InUse,
    visit: Visit,
    /// If the fallback answers. The request still counts as load of the route.
    fallback: Option<Visit>,
}

/// The answer of an endpoint.
struct Forwarded {
    response: Box<Response<Incoming>>,
    reserved: Box<Reserved>,
    deadline: Option<Instant>,
    /// The client's connection, if it has to switch to another protocol.
    upgrade: Option<OnUpgrade>,
}

enum Answer {
    Forwarded(Forwarded),
    Static(Box<Response<Bytes>>),
}

impl Proxy {
    /// Returns the response to a request. That is boxed, because each async function on its way would keep two copies of it.
    pub(super) async fn handle(
        &self,
        client: &Client,
        request: Box<Request<Incoming>>,
    ) -> Response<ResponseBody> {
        let (version, is_grpc) = (request.version(), is_grpc(request.headers()));
        let is_head = request.method() == Method::HEAD;
        let target = Target::of(&request);
        // The route that takes all hosts must not decide whether the interceptor is healthy for all other routes.
        let is_routed =
            |target: &&Target| !is_health_check(request.headers()) || target.has_host_name();
        let route = target.as_ref().ok().filter(is_routed).and_then(|target| {
            let (host, path) = (target.host(), target.path.path());
            (self.routes).find(client.namespace(), host, path, request.headers())
        });
        if route.is_some() && self.is_draining.load(Ordering::Relaxed) {
            self.is_still_used.store(true, Ordering::Relaxed);
        }
        let metrics = route
            .as_ref()
            .map_or(&self.metrics.routes.unrouted, |route| &route.metrics);
        let mut observation = Observation::new(metrics.clone(), request.method().clone());
        if self.options.log_requests {
            let host = target.as_ref().map_or("", Target::host);
            observation.log = Some(LogEntry::new(&request, host, client.address()));
        }
        let answer = match (&target, &route) {
            (Ok(target), Some(route)) => {
                let timeouts = self.options.timeouts.of(&route.spec);
                let forwarding =
                    Forwarding::new(self, client, timeouts, observation.arrival, is_grpc);
                self.answer(&forwarding, request, target, route).await
            }
            (Ok(_), None) if !self.routes.are_known() => Err(Failure::Starting),
            // A load balancer checks the interceptor by its address, and wants 200.
            (Ok(_), None) if is_health_check(request.headers()) => {
                if self.is_draining.load(Ordering::Relaxed) {
                    Err(Failure::Stopping)
                } else {
                    Ok(Answer::Static(Response::new("OK".into()).into()))
                }
            }
            (Ok(_), None) => Err(Failure::NoRoute),
            (Err(error), _) => Err((*error).into()),
        };
        let mut own = |response: Response<Bytes>| {
            let response = response.map(|body| if is_head { Bytes::new() } else { body });
            observation.bytes = response.body().len();
            response.map(ResponseBody::text)
        };
        let mut response = match answer {
            Ok(Answer::Forwarded(answer)) => self.pass_on(answer, observation),
            Ok(Answer::Static(response)) => {
                let mut response = own(*response);
                prepare_response(response.headers_mut(), false);
                observation.status = Some(response.status());
                response
            }
            Err(failure) => {
                let response = own(if is_grpc {
                    failure.grpc_response()
                } else {
                    failure.response()
                });
                observation.fail(&failure);
                response
            }
        };
        if version <= Version::HTTP_11
            && self.is_draining.load(Ordering::Relaxed)
            && response.status() != StatusCode::SWITCHING_PROTOCOLS
        {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
        response
    }

    /// Decides between an endpoint, a static route and the placeholder.
    async fn answer(
        &self,
        forwarding: &Forwarding<'_>,
        request: Box<Request<Incoming>>,
        target: &Target,
        route: &ServedRoute,
    ) -> Result<Answer, Failure> {
        let path = target.path.path();
        let respond = |response: StaticResponse| {
            Ok(Answer::Static(response.for_path(&route.spec, path).into()))
        };
        let mut static_rules = route.static_rules.iter();
        let static_route =
            static_rules.position(|rules| rules.matches(target.host(), path, request.headers()));
        let placeholder = route
            .spec
            .placeholder
            .is_some()
            .then_some(StaticResponse::Placeholder);
        let overflows_to_placeholder = route.spec.overflow() == Overflow::Placeholder;
        let waits_first = overflows_to_placeholder && route.spec.max_held > 0;
        let (admission, substitute) = match static_route {
            Some(index) if route.spec.static_routes[index].always => {
                return respond(StaticResponse::Route(index));
            }
            Some(index) => (Admission::Uncounted, Some(StaticResponse::Route(index))),
            None if placeholder.is_some() && !waits_first => (Admission::Wake, placeholder),
            None => (Admission::Wait, placeholder),
        };
        if !route.spec.problem.is_empty() {
            return Err(Failure::Problem(route.spec.problem.clone()));
        }
        let forwarded = self
            .forward(forwarding, request, target, route, admission)
            .await;
        match (forwarded, substitute) {
            (Err(Failure::Cold), Some(response)) => respond(response),
            (Err(Failure::Full), Some(response)) if overflows_to_placeholder => respond(response),
            (forwarded, _) => forwarded.map(Answer::Forwarded),
        }
    }

    /// Sends a request to an endpoint of its route, or of the fallback.
    async fn forward(
        &self,
        forwarding: &Forwarding<'_>,
        request: Box<Request<Incoming>>,
        target: &Target,
        route: &ServedRoute,
        admission: Admission,
    ) -> Result<Forwarded, Failure> {
        let bytes = buffered_bytes(&request, target);
        let mut visit = Visit::new(route.backend.clone(), admission, bytes);
        let mut fallback = None;
        let wanted = Wanted::by(&*request);
        let connection = match forwarding.connect(&mut visit, wanted).await {
            Ok(connection) => connection,
            Err(failure) => {
                record_failure(&mut visit, &failure);
                let falls_back = match failure {
                    Failure::NotReady => forwarding.deadline.is_none_or(|end| Instant::now() < end),
                    Failure::Full => {
                        route.metrics.rejections.inc();
                        route.spec.overflow() == Overflow::Fallback
                    }
                    _ => false,
                };
                let Some(backend) = route.fallback().filter(|_| falls_back) else {
                    return Err(failure);
                };
                let admission = match (admission, &failure) {
                    (Admission::Uncounted, _) => Admission::Uncounted,
                    (Admission::Wait, Failure::NotReady) => Admission::Wait,
                    _ => Admission::WaitIfDrained,
                };
                let fallback = fallback.insert(Visit::new(backend.clone(), admission, bytes));
                match Box::pin(forwarding.connect_to_fallback(fallback, wanted)).await {
                    Ok(connection) => connection,
                    Err(own @ (Failure::Connect(_) | Failure::ClientClosed)) => return Err(own),
                    Err(_) => return Err(failure),
                }
            }
        };

        let transport = &connection.endpoint.transport;
        let (request, upgrade) =
            self.prepare(forwarding, *request, target, transport, &mut visit)?;
        let serving = fallback.as_mut().unwrap_or(&mut visit);
        let Sent {
            response,
            connection,
        } = forwarding
            .send(serving, connection, request)
            .await
            .and_then(|sent| {
                if has_unknown_coding(sent.response.headers()) {
                    Err(Failure::UnknownCoding)
                } else {
                    Ok(sent)
                }
            })
            .inspect_err(|failure| record_failure(&mut visit, failure))?;
        let is_stream = match &mut visit.stopwatch {
            Some(stopwatch) => stopwatch.on_response(&response),
            // A stream may outlast a start from zero, or be older than the goal.
            None => begins_stream(&response),
        };
        if is_stream {
            visit.mark_as_stream();
        }
        let upgrade = match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => Some(upgrade.ok_or(Failure::UnexpectedUpgrade)?),
            _ => None,
        };
        let reserved = Box::new(Reserved {
            _connection: connection,
            visit,
            fallback,
        });
        Ok(Forwarded {
            response,
            reserved,
            deadline: forwarding.deadline,
            upgrade,
        })
    }

    /// Returns the request for the endpoint, and the client's connection if that may switch to another protocol.
    fn prepare(
        &self,
        forwarding: &Forwarding<'_>,
        request: Request<Incoming>,
        target: &Target,
        transport: &Transport,
        visit: &mut Visit,
    ) -> Result<(Box<Request<RequestBody>>, Option<OnUpgrade>), Failure> {
        let (client, is_grpc) = (forwarding.client, forwarding.is_grpc);
        let (mut head, body) = request.into_parts();
        let is_http1 = transport.protocol == Protocol::Http1;
        let upgrade = head.extensions.remove::<OnUpgrade>().filter(|_| is_http1);
        let protocol = upgrade.as_ref().and_then(|_| requested_upgrade(&head));
        let upgrade = upgrade.filter(|_| protocol.is_some());
        prepare_request(&mut head, target, client.origin(), transport, protocol)?;
        // The streams of gRPC may pause for any time.
        let max_pause = (is_http1 || !is_grpc).then_some(self.options.client_timeout);
        let stopwatch = visit.stopwatch.as_mut();
        let upload = stopwatch.and_then(|stopwatch| stopwatch.on_request(&body, is_grpc));
        let expectation = head.extensions.remove::<Expectation>();
        if let Some(expectation) = &expectation
            && !is_http1
        {
            // hyper does not report the informational responses of HTTP/2 (`hyper_assumptions::handler`). Waiting for one
            // would delay every upload.
            expectation.allow_body();
        }
        let body = RequestBody::new(body, max_pause, upload, expectation);
        if is_http1 && body.size_hint().exact().is_none() {
            // Without this header, GET requests would lose their body (`hyper_assumptions::handler`).
            let chunked = HeaderValue::from_static("chunked");
            head.headers.insert(header::TRANSFER_ENCODING, chunked);
        } else if matches!(head.method, Method::POST | Method::PUT | Method::PATCH)
            && body.is_end_stream()
        {
            // Some servers answer 411 without it.
            head.headers
                .insert(header::CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        Ok((Box::new(Request::from_parts(head, body)), upgrade))
    }

    /// Passes the answer of an endpoint on to the client.
    fn pass_on(&self, answer: Forwarded, mut observation: Observation) -> Response<ResponseBody> {
        let Forwarded {
            mut response,
            reserved,
            deadline,
            upgrade,
        } = answer;
        observation.status = Some(response.status());
        prepare_response(response.headers_mut(), upgrade.is_some());
        *response.version_mut() = Version::HTTP_11;
        if reserved.fallback.is_none() {
            observation.cold_start = reserved.visit.answered();
            if self.options.cold_start_header {
                let value = if observation.cold_start {
                    "true"
                } else {
                    "false"
                };
                response
                    .headers_mut()
                    .insert(COLD_START, HeaderValue::from_static(value));
            }
        }
        let in_flight = InFlight {
            observation,
            reserved,
        };
        let Some(client) = upgrade else {
            return response.map(|body| ResponseBody::forwarded(body, deadline, in_flight));
        };
        let endpoint = hyper::upgrade::on(&mut *response);
        let tunnel = neap_tasks::counted(
            "upgraded connection",
            tunnel::run(client, endpoint, in_flight),
        );
        self.connections
            .spawn(self.abort.child_token().run_until_cancelled_owned(tunnel));
        response.map(|_| ResponseBody::text(Bytes::new()))
    }
}

/// Makes the request late, unless the client has caused the failure.
fn record_failure(visit: &mut Visit, failure: &Failure) {
    if let Some(stopwatch) = &mut visit.stopwatch {
        stopwatch.on_status(failure.status());
    }
}

/// Returns how much of a request may be in memory while it waits. The server receives the beginning of the body unasked.
fn buffered_bytes(request: &Request<Incoming>, target: &Target) -> usize {
    let headers = request.headers().iter().map(|(name, value)| {
        size_of::<(HeaderName, HeaderValue)>() + name.as_str().len() + value.len()
    });
    let body = request
        .body()
        .size_hint()
        .upper()
        .unwrap_or(u64::MAX)
        .min(STREAM_WINDOW.into());
    target.path.as_str().len() + headers.sum::<usize>() + body as usize
}

//! The coordinator's ports to Kubernetes, as a client of the fake API server.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode, Uri};
use neap_cluster::{
    ApiError, ConfigData, ConfigKind, ConfigReader, Event, HpaVersion, Precondition, ReadError,
    Scale, ScaleError, Scaler, StatusWriter, UpdatedScale,
};
use neap_consensus::LeaderId;
use neap_consensus::ports::MemoryDisk;
use neap_units::clock::{BootClock, BootTime, Clock};
use neap_units::{ObjectKey, TargetRef};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};

use crate::api::{API, Condition, ScaleRequest};
use crate::bug::Bug;
use crate::load::TARGETS;
use crate::net::{Host, Net, UNORDERED};
use crate::sim::Sim;
use crate::stateful_set::OWN_NAMESPACE;
use crate::time::MachineClock;
use crate::watches::{GetRequest, PausedSince, Receiver, parameter};

/// Timeout of requests that have no deadline of their own.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before a failed write is sent again, with [`Bug::BlindRetries`].
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(2);

/// The API client of one coordinator.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) net: Net<Sim>,
    pub(crate) host: Host,
    pub(crate) clock: MachineClock,
    pub(crate) bug: Option<Bug>,
    /// Returns the leadership for which this coordinator has a lease now.
    pub(crate) lease: Arc<dyn Fn() -> Option<LeaderId> + Send + Sync>,
    /// Names the coordinator's cluster.
    pub(crate) disk: MemoryDisk,
    pub(crate) paused_since: PausedSince,
    /// Whether the objects outside the coordinators' namespace are those of a generated day.
    pub(crate) is_in_day: bool,
}

impl Client {
    /// Sends a request to the API server, which runs `handler` within `timeout`, and waits for the response.
    async fn call<T: Send + 'static>(
        &self,
        timeout: Duration,
        handler: impl FnOnce(&mut Sim) -> Result<T, ScaleError> + Send + 'static,
    ) -> Result<T, ScaleError> {
        let (reply, response) = oneshot::channel();
        let host = self.host;
        self.net.send(host, API, UNORDERED, move |sim: &mut Sim| {
            sim.serve(host, timeout, reply, handler);
        });
        let closed = || ScaleError::Unreachable("connection closed".into());
        response.await.unwrap_or_else(|_| Err(closed()))
    }

    /// Like [`Self::call`], but fails with a timeout at `deadline`.
    pub(crate) async fn call_until<T: Send + 'static>(
        &self,
        deadline: BootTime,
        handler: impl FnOnce(&mut Sim) -> Result<T, ScaleError> + Send + 'static,
    ) -> Result<T, ScaleError> {
        let timeout = deadline.since(BootClock::boottime(&self.clock));
        tokio::select! {
            biased;
            response = self.call(timeout, handler) => response,
            () = self.clock.sleep_until(deadline) => Err(ScaleError::Timeout),
        }
    }

    /// Returns the deadline of a request that is sent now.
    pub(crate) fn default_deadline(&self) -> BootTime {
        BootClock::boottime(&self.clock) + REQUEST_TIMEOUT
    }

    /// Sends a failed scale write again, without its resource version. Used only with [`Bug::BlindRetries`].
    async fn retry(self, request: ScaleRequest) {
        tokio::time::sleep(WRITE_RETRY_DELAY).await;
        let request = ScaleRequest {
            condition: None,
            ..request
        };
        drop(
            self.call(REQUEST_TIMEOUT, move |sim: &mut Sim| {
                sim.write_scale(request)
            })
            .await,
        );
    }

    /// Sends a request that changes nothing: the simulation has no events or finalizers.
    async fn send_empty_request(&self) -> Result<(), ApiError> {
        let result = self.call_until(self.default_deadline(), |_| Ok(())).await;
        result.map_err(|error| ApiError::Unreachable(error.to_string()))
    }

    /// Returns a Kubernetes client that works over the simulated network.
    pub(crate) fn kube_client(&self) -> neap_kube_access::Client {
        let client = self.clone();
        let service = tower::service_fn(move |request: Request<kube::client::Body>| {
            let client = client.clone();
            async move { client.send(request).await }
        });
        neap_kube_access::Client::new(service, OWN_NAMESPACE)
    }

    async fn send(&self, request: Request<kube::client::Body>) -> io::Result<Response<Body>> {
        let (head, body) = request.into_parts();
        let is_watch = head
            .uri
            .query()
            .is_some_and(|query| query.contains("watch="));
        let own = head
            .uri
            .path()
            .split_once(&format!("/namespaces/{OWN_NAMESPACE}/"));
        let lists_interceptors = parameter(&head.uri, "labelSelector")
            .is_some_and(|selector| selector.contains("interceptor"));
        let own = own.map(|(_, path)| path.to_owned());
        if is_watch || (own.is_none() && !self.is_in_day) {
            return self.get(head.uri).await;
        }
        if self.bug == Some(Bug::LeaderOnlySlices)
            && head.uri.path().contains("/endpointslices/")
            && (self.lease)().is_none()
        {
            return Ok(refusal(StatusCode::FORBIDDEN));
        }
        let body = body.collect_bytes().await.map_err(io::Error::other)?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let (host, method, uri) = (self.host, head.method, head.uri);
        if self.is_in_day && body["reason"] == "GroupProblem" {
            let event = body.clone();
            self.net.send(host, API, UNORDERED, move |sim: &mut Sim| {
                sim.note_sent_warning(&event)
            });
        }
        let millis =
            parameter(&uri, "timeout").and_then(|text| text.strip_suffix("ms")?.parse().ok());
        let timeout = millis.map_or(REQUEST_TIMEOUT, Duration::from_millis);
        let execute = move |sim: &mut Sim| {
            Ok(match own {
                Some(_) if lists_interceptors => Ok(sim.day().list_interceptors()),
                Some(path) => sim.serve_own_object(host, &method, &path, &body),
                None => sim.change_day(|day| day.serve(&method, &uri, &body)),
            })
        };
        match self.call(timeout, execute).await {
            Ok(Ok(object)) => Ok(Response::new(Body::from(object.to_string()))),
            Ok(Err(code)) => Ok(refusal(code)),
            Err(error) => failure(error),
        }
    }

    /// Sends a GET request, and returns the response when it begins.
    async fn get(&self, uri: Uri) -> io::Result<Response<Body>> {
        let (reply, response) = oneshot::channel();
        let (content, mut received) = mpsc::unbounded_channel();
        let request = GetRequest {
            uri,
            reply,
            receiver: Receiver {
                host: self.host,
                content,
                paused_since: self.paused_since.clone(),
            },
        };
        self.net
            .send(self.host, API, UNORDERED, move |sim: &mut Sim| {
                sim.receive_get(request);
            });
        if let Err(error) = response.await.map_err(io::Error::other)? {
            return failure(error);
        }
        let content = futures::stream::poll_fn(move |context| received.poll_recv(context));
        Ok(Response::new(Body::from_stream(content)))
    }
}

/// Returns an error of the fake API server as an HTTP client gets it.
fn failure(error: ScaleError) -> io::Result<Response<Body>> {
    Ok(refusal(match error {
        ScaleError::Forbidden(_) => StatusCode::UNAUTHORIZED,
        ScaleError::NotFound => StatusCode::NOT_FOUND,
        ScaleError::Throttled { .. } => StatusCode::TOO_MANY_REQUESTS,
        error => return Err(io::Error::other(error)),
    }))
}

fn refusal(code: StatusCode) -> Response<Body> {
    let reason = code.canonical_reason().unwrap_or_default().replace(' ', "");
    let status =
        json!({"kind": "Status", "status": "Failure", "reason": reason, "code": code.as_u16()});
    let mut response = Response::new(Body::from(status.to_string()));
    *response.status_mut() = code;
    response
}

/// Returns the index of a target in [`TARGETS`].
fn target_index(target: &TargetRef) -> Result<usize, ScaleError> {
    let index = TARGETS.iter().position(|known| *target.name == *known.name);
    index.ok_or(ScaleError::NotFound)
}

impl Scaler for Client {
    fn read<'a>(&'a self, target: &'a TargetRef) -> BoxFuture<'a, Result<Scale, ScaleError>> {
        Box::pin(async move {
            let target = target_index(target)?;
            let read = move |sim: &mut Sim| Ok(sim.api.served_deployment(target).scale());
            self.call_until(self.default_deadline(), read).await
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
        Box::pin(async move {
            let target = target_index(target)?;
            let request = ScaleRequest {
                target,
                replicas,
                condition: Some(match precondition {
                    Precondition::ResourceVersion(version) => Condition::Version(version.into()),
                    Precondition::Replicas(replicas) => Condition::Replicas(replicas),
                }),
                timeout: deadline.since(BootClock::boottime(&self.clock)),
                cluster: self.disk.cluster().unwrap_or_default(),
                leader,
                host: self.host,
                sent: self.net.inner().now(),
                lease: (self.lease)(),
                paused_since: self.paused_since.lock().unwrap().get(&target).copied(),
                acknowledged: Arc::default(),
            };
            let acknowledged = request.acknowledged.clone();
            let retried = request.clone();
            let write = move |sim: &mut Sim| sim.write_scale(request);
            let result = self.call_until(deadline, write).await;
            acknowledged.store(result.is_ok(), Ordering::Relaxed);
            if result.is_err() && self.bug == Some(Bug::BlindRetries) {
                tokio::spawn(self.clone().retry(retried));
            }
            result
        })
    }
}

impl StatusWriter for Client {
    fn patch_status<'a>(
        &'a self,
        key: &'a ObjectKey,
        status: &'a Value,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        let target = TARGETS.iter().position(|known| *key.name == *known.name);
        let last_active = status["lastActiveTime"].as_str().map(str::to_owned);
        let store = move |sim: &mut Sim| {
            if let Some((target, time)) = target.zip(last_active) {
                sim.set_last_active(target, time);
            }
            Ok(())
        };
        Box::pin(async move {
            let result = self.call_until(self.default_deadline(), store).await;
            result.map_err(|error| ApiError::Unreachable(error.to_string()))
        })
    }

    fn create_event<'a>(&'a self, _: &'a Event) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(self.send_empty_request())
    }

    fn remove_finalizer<'a>(&'a self, _: &'a ObjectKey) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(self.send_empty_request())
    }

    fn remove_hpa<'a>(
        &'a self,
        _: &'a str,
        _: &'a HpaVersion,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(self.send_empty_request())
    }
}

/// The simulation has no Secrets and ConfigMaps.
impl ConfigReader for Client {
    fn read<'a>(
        &'a self,
        _: ConfigKind,
        _: &'a str,
        _: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(async { Ok(None) })
    }
}

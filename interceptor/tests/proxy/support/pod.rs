//! A pod that serves HTTP/1.1 and HTTP/2.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::PATIENCE;
use super::address::free_address;

/// A pod. Dropping it closes its port and all connections.
///
/// `/head` returns the request's head, `/echo` its body, `/wait` answers when the test opens the gate, and
/// `/websocket` switches to an echo protocol. `/ready` has status 503 until the gate is open.
/// `/after-body` answers once the request has ended.
pub(crate) struct Pod {
    pub(crate) address: SocketAddr,
    pub(crate) state: Arc<State>,
    _stop: DropGuard,
}

pub(crate) struct State {
    /// One permit for each request to `/wait`.
    pub(crate) gate: Semaphore,
    pub(crate) current: AtomicUsize,
    pub(crate) max: AtomicUsize,
    pub(crate) total: AtomicUsize,
    pub(crate) connections: AtomicUsize,
}

impl Pod {
    pub(crate) async fn start() -> Self {
        Self::start_at(free_address()).await
    }

    pub(crate) async fn start_at(address: SocketAddr) -> Self {
        let listener = listen(address).await;
        let state = Arc::new(State {
            gate: Semaphore::new(0),
            current: AtomicUsize::new(0),
            max: AtomicUsize::new(0),
            total: AtomicUsize::new(0),
            connections: AtomicUsize::new(0),
        });
        let stop = CancellationToken::new();
        let (shared, stopped) = (state.clone(), stop.clone());
        tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                shared.connections.fetch_add(1, Ordering::SeqCst);
                let state = shared.clone();
                let serve = async move {
                    let service = service_fn(move |request| answer(state.clone(), request));
                    let _ = auto::Builder::new(TokioExecutor::new())
                        .serve_connection_with_upgrades(TokioIo::new(stream), service)
                        .await;
                };
                tokio::spawn(stopped.clone().run_until_cancelled_owned(serve));
            }
        }));
        Self {
            address,
            state,
            _stop: stop.drop_guard(),
        }
    }

    pub(crate) fn current(&self) -> usize {
        self.state.current.load(Ordering::SeqCst)
    }

    pub(crate) fn total(&self) -> usize {
        self.state.total.load(Ordering::SeqCst)
    }
}

/// Waits until an earlier pod has closed the port.
async fn listen(address: SocketAddr) -> TcpListener {
    let mut tick = tokio::time::interval(Duration::from_millis(2));
    let listener = tokio::time::timeout(PATIENCE, async {
        loop {
            tick.tick().await;
            if let Ok(listener) = TcpListener::bind(address).await {
                return listener;
            }
        }
    });
    listener.await.expect("the port stays in use")
}

async fn answer(
    state: Arc<State>,
    request: Request<Incoming>,
) -> Result<Response<BoxBody<Bytes, hyper::Error>>, Infallible> {
    state.total.fetch_add(1, Ordering::SeqCst);
    let current = state.current.fetch_add(1, Ordering::SeqCst) + 1;
    state.max.fetch_max(current, Ordering::SeqCst);
    // Also counts requests that were cancelled.
    let _guard = Leave(state.clone());
    let text = |text: String| Full::from(text).map_err(|never| match never {}).boxed();
    let response = match request.uri().path() {
        "/echo" => Response::new(request.into_body().boxed()),
        "/after-body" => {
            let _ = request.into_body().collect().await;
            Response::new(text("the body has ended".into()))
        }
        "/wait" => {
            state.gate.acquire().await.unwrap().forget();
            Response::new(text("done".into()))
        }
        "/ready" if state.gate.available_permits() == 0 => Response::builder()
            .status(503)
            .body(text(String::new()))
            .unwrap(),
        "/websocket" => switch_protocol(request).map(|()| text(String::new())),
        _ => Response::new(text(format!(
            "{:?} {} {}\n{:?}",
            request.version(),
            request.method(),
            request.uri(),
            request.headers()
        ))),
    };
    Ok(response)
}

struct Leave(Arc<State>);

impl Drop for Leave {
    fn drop(&mut self) {
        self.0.current.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Returns the bytes of the client after the upgrade.
fn switch_protocol(request: Request<Incoming>) -> Response<()> {
    let protocol = request.headers()[header::UPGRADE].clone();
    tokio::spawn(async move {
        let upgraded = TokioIo::new(hyper::upgrade::on(request).await.unwrap());
        let (mut reader, mut writer) = tokio::io::split(upgraded);
        let _ = tokio::io::copy(&mut reader, &mut writer).await;
    });
    Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, protocol)
        .body(())
        .unwrap()
}

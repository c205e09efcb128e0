//! An endpoint with its connections.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::client::conn::{http1, http2};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, OwnedSemaphorePermit};
use tokio::time::Instant;

use super::connection::{Connection, Sender};
use super::dialer::{ConnectError, Dialer, Transport, connect_tcp};
use super::request_body::RequestBody;

/// Time after which an unused connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// Maximum number of requests that share an HTTP/2 connection. Servers should allow at least 100.
const MAX_STREAMS: usize = 100;
/// Time without an answer to a connection attempt after which a pod is unreachable. It allows for a lost packet.
const REACH_TIMEOUT: Duration = Duration::from_secs(2);

/// An address at which a pod serves requests.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) address: SocketAddr,
    pub(crate) transport: Transport,
    dialer: Dialer,
    connections: Mutex<Connections>,
}

#[derive(Debug, Default)]
struct Connections {
    /// Unused HTTP/1.1 connections, the last one used at the end.
    idle: Vec<Idle>,
    /// HTTP/2 connections. Several requests share one.
    shared: Vec<Shared>,
    /// Start and result of the last check whether the pod is reachable.
    reachability: Option<(Instant, Arc<OnceCell<bool>>)>,
}

#[derive(Debug)]
struct Idle {
    sender: http1::SendRequest<RequestBody>,
    since: Instant,
    _permit: OwnedSemaphorePermit,
}

#[derive(Debug)]
struct Shared {
    sender: http2::SendRequest<RequestBody>,
    /// Each stream holds a clone.
    stream: Arc<()>,
}

impl Endpoint {
    /// Creates an endpoint without connections.
    pub(crate) fn new(address: SocketAddr, transport: Transport, dialer: Dialer) -> Self {
        Self {
            address,
            transport,
            dialer,
            connections: Mutex::default(),
        }
    }

    /// Opens a connection.
    pub(crate) async fn connect(&self) -> Result<Connection, ConnectError> {
        // Boxed, because a TLS handshake would make the future of each request large.
        let sender = Box::pin(self.dialer.connect(self.address, &self.transport)).await?;
        if let Sender::Http2(sender, stream) = &sender {
            let (sender, stream) = (sender.clone(), stream.clone());
            self.connections
                .lock()
                .shared
                .push(Shared { sender, stream });
        }
        Ok(Connection {
            sender,
            is_reused: false,
        })
    }

    /// Opens a connection and keeps it for the next request.
    pub(crate) async fn prepare_connection(&self) -> Result<(), ConnectError> {
        if let Sender::Http1(mut sender) = self.connect().await?.sender {
            sender.ready().await?;
            self.keep(sender);
        }
        Ok(())
    }

    /// Whether the pod's kernel answers. Open connections show only after minutes that a node is cut off. Requests that ask at
    /// about the same time share one connection attempt.
    pub(crate) async fn is_reachable(&self) -> bool {
        let check = {
            let last = &mut self.connections.lock().reachability;
            last.take_if(|(start, _)| start.elapsed() > 2 * REACH_TIMEOUT);
            last.get_or_insert_with(|| (Instant::now(), Arc::default()))
                .1
                .clone()
        };
        let attempt = async || {
            // A pod that terminates refuses connections, and still answers its requests.
            let error = connect_tcp(self.address, REACH_TIMEOUT).await.err();
            !matches!(
                error.map(|error| error.kind()),
                Some(
                    ErrorKind::TimedOut
                        | ErrorKind::HostUnreachable
                        | ErrorKind::NetworkUnreachable
                )
            )
        };
        *check.get_or_init(attempt).await
    }

    /// Stops using the open connections, because the pod behind them is gone.
    pub(crate) fn forget_connections(&self) {
        let mut connections = self.connections.lock();
        connections.idle.clear();
        connections.shared.clear();
    }

    /// Returns an open connection that accepts a request.
    pub(crate) fn take_open(&self) -> Option<Connection> {
        let mut connections = self.connections.lock();
        let sender = loop {
            match connections.idle.pop() {
                Some(idle) if idle.sender.is_ready() => break Sender::Http1(idle.sender),
                Some(_) => {}
                None => break connections.shared.iter().find_map(Shared::open_stream)?,
            }
        };
        Some(Connection {
            sender,
            is_reused: true,
        })
    }

    /// Keeps an unused connection, or closes it if there are too many.
    fn keep(&self, sender: http1::SendRequest<RequestBody>) {
        let mut connections = self.connections.lock();
        if connections.idle.len() >= self.dialer.max_idle_per_endpoint {
            return;
        }
        if let Ok(permit) = self.dialer.idle.clone().try_acquire_owned() {
            connections.idle.push(Idle {
                sender,
                since: Instant::now(),
                _permit: permit,
            });
        }
    }

    /// Keeps a connection once its response is complete.
    pub(super) fn keep_when_ready(self: Arc<Self>, mut sender: http1::SendRequest<RequestBody>) {
        if sender.is_ready() {
            return self.keep(sender);
        }
        tokio::spawn(async move {
            if sender.ready().await.is_ok() {
                self.keep(sender);
            }
        });
    }

    /// Closes connections that have been unused for 90 seconds.
    pub(crate) fn close_idle(&self, now: Instant) {
        let mut connections = self.connections.lock();
        let is_recent = |idle: &Idle| now.saturating_duration_since(idle.since) < IDLE_TIMEOUT;
        connections
            .idle
            .retain(|idle| !idle.sender.is_closed() && is_recent(idle));
        // A burst opens many HTTP/2 connections at once. Only the first one stays without streams.
        let mut is_first = true;
        connections.shared.retain(|shared| {
            !shared.sender.is_closed()
                && (std::mem::take(&mut is_first) || Arc::strong_count(&shared.stream) > 1)
        });
    }
}

impl Shared {
    /// Returns a stream unless the connection is closed or full.
    fn open_stream(&self) -> Option<Sender> {
        let open = Arc::strong_count(&self.stream) - 1;
        let has_room = open < MAX_STREAMS;
        (has_room && !self.sender.is_closed())
            .then(|| Sender::Http2(self.sender.clone(), self.stream.clone()))
    }
}

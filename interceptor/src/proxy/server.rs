//! Accepts connections of clients.

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use http::Version;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use neap_server::ConnectionLimit;
use neap_tasks::counted;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::client::Client;
use super::handler::Proxy;
use super::informational::Informational;
use crate::batched::{Batched, Batching};
use crate::executor::Executor;
use crate::tls::Tls;

/// Maximum time for the TLS handshake of a client.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes that an HTTP/2 client may send ahead, for one request and for all of its connection. The second is much larger, so
/// that the unread bodies of requests that wait do not block the others.
pub(super) const STREAM_WINDOW: u32 = 64 << 10;
const CONNECTION_WINDOW: u32 = 4 << 20;
/// Maximum size of the headers of a request, bytes.
const MAX_HEADER_BYTES: u32 = 64 * 1024;
/// Maximum number of requests at the same time on one HTTP/2 connection.
const MAX_STREAMS: u32 = 1_000;
/// Maximum number of streams that a client has reset before they were handled.
const MAX_RESET_STREAMS: usize = 50;
/// Maximum number of streams that were reset because the client broke the protocol.
const MAX_BROKEN_STREAMS: usize = 100;
/// Interval of HTTP/2 pings, and the time after which an unanswered one closes the connection.
const PING_INTERVAL: Duration = Duration::from_secs(60);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause after an error of `accept`, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The HTTP server.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) listener: TcpListener,
    pub(crate) proxy: Arc<Proxy>,
    pub(crate) limits: Arc<ConnectionLimit>,
    /// `None` for the port without TLS.
    pub(crate) tls: Option<Arc<Tls>>,
}

impl Server {
    /// Accepts connections until `stop` is cancelled. Connections then end after their current requests.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let builder = Arc::new(connection_builder(self.proxy.options.client_timeout));
        while let Some(accepted) = stop.run_until_cancelled(self.accept()).await {
            match accepted {
                // Each connection has its own tokens, because polling one takes its lock.
                Ok(client) => self.start(client, builder.clone(), stop.child_token()),
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// At the limit of the process, further clients wait in the listener's queue.
    async fn accept(&self) -> io::Result<Client> {
        loop {
            let (stream, address) = self.listener.accept().await?;
            if let Some(slot) = self.limits.wait_for_slot(address).await {
                return Client::new(
                    stream,
                    slot,
                    self.tls.is_some(),
                    self.proxy.options.client_timeout,
                );
            }
            self.proxy.metrics.connections_refused.inc();
        }
    }

    fn start(
        &self,
        client: Client,
        builder: Arc<auto::Builder<Executor>>,
        stop: CancellationToken,
    ) {
        const TASK: &str = "connection of a client";
        let (proxy, tasks) = (self.proxy.clone(), &self.proxy.connections);
        let Some(tls) = &self.tls else {
            tasks.spawn(counted(
                TASK,
                serve(client.clone(), client, proxy, builder, stop),
            ));
            return;
        };
        let handshake = tokio::time::timeout(
            HANDSHAKE_TIMEOUT,
            accept_tls(tls.acceptor(), client.clone()),
        );
        tasks.spawn(counted(TASK, async move {
            match handshake.await.unwrap_or_else(|late| Err(late.into())) {
                Ok(stream) => serve(Box::new(stream), client, proxy, builder, stop).await,
                Err(error) => tracing::debug!(%error, "a client's TLS handshake failed"),
            }
        }));
    }
}

async fn accept_tls(acceptor: TlsAcceptor, client: Client) -> io::Result<TlsStream<Client>> {
    let mut stream = acceptor.accept(client).await?;
    // The server detects the protocol by the first bytes, and would accept HTTP/1 from a client that has chosen HTTP/2.
    if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        let mut first_bytes = stream.fill_buf().await?.iter().zip(b"PRI * HTTP/2.0");
        if first_bytes.any(|(received, expected)| received != expected) {
            return Err(io::Error::other("invalid preface of HTTP/2"));
        }
    }
    Ok(stream)
}

fn connection_builder(client_timeout: Duration) -> auto::Builder<Executor> {
    let mut builder = auto::Builder::new(Executor);
    builder
        .http1()
        .timer(TokioTimer::new())
        // Copying a small body costs less than a vectored write.
        .writev(false)
        .header_read_timeout(client_timeout)
        .max_buf_size(MAX_HEADER_BYTES as usize);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_header_list_size(MAX_HEADER_BYTES)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(MAX_STREAMS)
        .max_pending_accept_reset_streams(MAX_RESET_STREAMS)
        .max_local_error_reset_streams(MAX_BROKEN_STREAMS)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    builder
}

/// What the requests of one connection share.
struct Shared {
    client: Client,
    proxy: Arc<Proxy>,
    /// Whether a request has arrived since the last check.
    is_used: AtomicBool,
    is_http2: AtomicBool,
    informational: Informational,
}

/// When a connection is closed.
enum Ending {
    Now,
    AfterRequests,
}

impl Shared {
    /// Completes when no request has arrived for `timeout`. The server has a limit of its own, but only for HTTP/1, once the
    /// first bytes have shown the protocol.
    async fn unused_for(&self, timeout: Duration) -> Ending {
        tokio::time::sleep(timeout).await;
        if !self.is_used.load(Ordering::Relaxed) {
            return Ending::Now;
        }
        while self.is_used.swap(false, Ordering::Relaxed) || !self.is_http2.load(Ordering::Relaxed)
        {
            tokio::time::sleep(timeout).await;
        }
        Ending::AfterRequests
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    client: Client,
    proxy: Arc<Proxy>,
    builder: Arc<auto::Builder<Executor>>,
    stop: CancellationToken,
) {
    let (abort, timeout) = (proxy.abort.child_token(), proxy.options.client_timeout);
    let shared = Arc::new(Shared {
        client,
        proxy,
        is_used: false.into(),
        is_http2: false.into(),
        informational: Informational::default(),
    });
    let batching = Arc::new(Batching::default());
    let stream = Batched::new(stream, batching.clone());
    let service = service_fn(|mut request| {
        batching.on_request(&request);
        let shared = shared.clone();
        shared.is_used.store(true, Ordering::Relaxed);
        shared
            .is_http2
            .store(request.version() == Version::HTTP_2, Ordering::Relaxed);
        if request.version() == Version::HTTP_11 {
            shared.informational.forward_for(&mut request);
        }
        let request = Box::new(request);
        async move {
            let response = shared.proxy.handle(&shared.client, request).await;
            shared.informational.finish().await;
            Ok::<_, Infallible>(response)
        }
    });
    let stream = shared.informational.insert_into(stream);
    let mut connection =
        pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), service));
    // The connection wakes this task several times for each request. A set polls only the futures that were woken.
    let mut endings = FuturesUnordered::from_iter([
        stop.cancelled().map(|()| Ending::AfterRequests).boxed(),
        abort.cancelled().map(|()| Ending::Now).boxed(),
        shared.unused_for(timeout).boxed(),
    ]);
    loop {
        tokio::select! {
            biased;
            ending = endings.next() => match ending {
                Some(Ending::AfterRequests) => connection.as_mut().graceful_shutdown(),
                Some(Ending::Now) | None => return,
            },
            result = &mut connection => {
                if let Err(error) = result {
                    tracing::debug!(%error, "a client's connection failed");
                }
                return;
            }
        }
    }
}

//! Starts the parts of the interceptor, and stops them without losing requests.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::Router;
use neap_proto::http::{Hello, PROTOCOL_VERSION};
use neap_session::{Connector, Sessions};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::admin::{admin_router, metrics_router, scrape};
use crate::balancer::{Changes, Limits, TICK};
use crate::config::{Config, warn_of_ignored_variables};
use crate::load;
use crate::metrics::Metrics;
use crate::proxy::{ConnectionLimits, Proxy, Server};
use crate::routes::Routes;
use crate::session::Interceptor;
use crate::tls::{Tls, TlsError};
use crate::upstream::Dialer;

/// Length of the queue of connections that are not accepted yet. A client that finds it full tries again after a second.
const BACKLOG: u32 = 4_096;
/// Maximum time to answer requests that still wait for endpoints when the interceptor has to end.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Why the interceptor could not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A certificate or a setting of TLS is invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A port is in use or not permitted.
    #[error("cannot listen on {address}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// Runs an interceptor until `shutdown` is cancelled and its requests are complete. The caller must have installed a
/// rustls provider.
///
/// # Errors
/// Returns [`Error`] if a port or a certificate cannot be used. An unreachable coordinator is not an error: the interceptor retries,
/// and keeps the last routes.
pub async fn run(config: Config, shutdown: CancellationToken) -> Result<(), Error> {
    let listener = listen(config.bind_address, config.proxy_port)?;
    run_on(listener, config, shutdown).await
}

/// Like [`run`], with `listener` in place of the configured port for requests.
///
/// # Errors
/// As [`run`].
pub async fn run_on(
    listener: TcpListener,
    config: Config,
    shutdown: CancellationToken,
) -> Result<(), Error> {
    warn_of_ignored_variables();
    let tls = Arc::new(Tls::new(config.tls.clone())?);
    let mut listeners = vec![(listener, None)];
    if config.tls.tls_enabled {
        listeners.push((
            listen(config.bind_address, config.tls.tls_port)?,
            Some(tls.clone()),
        ));
    }

    let metrics = Arc::new(Metrics::new());
    let changes = Arc::new(Changes::default());
    let dialer = Dialer {
        timeout: config.connect_timeout,
        max_idle_per_endpoint: config.max_idle_per_endpoint,
        idle: Arc::new(Semaphore::new(config.max_idle)),
        tls: tls.clone(),
    };
    let max_connections = max_connections(&config);
    let max_per_namespace = max_connections - max_connections / 4;
    let limits = Limits::new(
        config.max_held,
        config.max_held_per_route,
        max_per_namespace,
    );
    let routes = Arc::new(Routes::new(
        limits,
        dialer,
        changes.clone(),
        metrics.clone(),
    ));
    let proxy = Arc::new(Proxy {
        routes: routes.clone(),
        metrics,
        options: config.options(),
        is_draining: false.into(),
        connections: TaskTracker::new(),
        stop_waiting: CancellationToken::new(),
        abort: CancellationToken::new(),
    });

    // These parts run until all requests are complete.
    let stop_all = CancellationToken::new();
    let _stop_all = stop_all.clone().drop_guard();
    let admin = listen(config.bind_address, config.admin_port)?;
    serve(admin, admin_router(proxy.clone()), stop_all.clone());
    if config.metrics_enabled {
        let listener = listen(config.bind_address, config.metrics_port)?;
        serve(listener, metrics_router(proxy.clone()), stop_all.clone());
    }
    tokio::spawn(
        stop_all
            .clone()
            .run_until_cancelled_owned(tls.follow_files()),
    );
    let scraped = proxy.clone();
    let exporting =
        config
            .otlp
            .clone()
            .export("neap-interceptor", config.pod_name.clone(), move || {
                scrape(&scraped)
            });
    tokio::spawn(stop_all.clone().run_until_cancelled_owned(exporting));
    let (leader, leader_queue) = watch::channel(None);
    tokio::spawn(load::report(routes.clone(), changes, leader_queue));
    let interceptor = Interceptor::new(
        connector(&config),
        hello(&config),
        config.watch_namespace.clone(),
        routes.clone(),
        leader,
        proxy.metrics.clone(),
    );
    let sessions = Sessions::new(config.coordinator.clone(), interceptor);
    let sessions = tokio::spawn(sessions.run(stop_all.clone()));
    let ticks = stop_all.clone().run_until_cancelled_owned(async move {
        loop {
            tokio::time::sleep(TICK).await;
            routes.tick();
        }
    });
    tokio::spawn(ticks);

    let per_address = config
        .max_connections_per_address
        .unwrap_or(max_connections.div_ceil(2));
    let limits = ConnectionLimits::new(max_connections, per_address);
    let stop_accepting = CancellationToken::new();
    let mut servers = JoinSet::new();
    for (listener, tls) in listeners {
        let server = Server {
            listener,
            proxy: proxy.clone(),
            limits: limits.clone(),
            tls,
        };
        servers.spawn(server.run(stop_accepting.clone()));
    }
    tracing::info!(
        pod = config.pod_name,
        port = config.proxy_port,
        "interceptor starts"
    );
    shutdown.cancelled().await;

    proxy.is_draining.store(true, Ordering::Relaxed);
    tokio::time::sleep(config.shutdown_delay).await;
    stop_accepting.cancel();
    servers.join_all().await;
    drain(&proxy, config.drain_timeout).await;
    stop_all.cancel();
    // Fails only if the task panicked.
    let _ = sessions.await;
    tracing::info!("interceptor stopped");
    Ok(())
}

/// Waits for the connections to end, and ends them after `timeout`.
async fn drain(proxy: &Proxy, timeout: Duration) {
    proxy.connections.close();
    let all_end_within = |timeout| tokio::time::timeout(timeout, proxy.connections.wait());
    if all_end_within(timeout).await.is_ok() {
        return;
    }
    let connections = proxy.connections.len();
    tracing::warn!(connections, "ending requests that take too long");
    proxy.stop_waiting.cancel();
    if all_end_within(REFUSAL_TIMEOUT).await.is_err() {
        proxy.abort.cancel();
        proxy.connections.wait().await;
    }
}

/// Listens on a port. Where IPv6 is disabled, `::` means all IPv4 addresses.
fn listen(address: IpAddr, port: u16) -> Result<TcpListener, Error> {
    let bind = |address: IpAddr| {
        let address = SocketAddr::new(address, port);
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()
        } else {
            TcpSocket::new_v6()
        };
        let listener = socket.and_then(|socket| {
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            socket.listen(BACKLOG)
        });
        listener.map_err(|source| Error::Listen { address, source })
    };
    match bind(address) {
        Err(Error::Listen { source, .. })
            if address == Ipv6Addr::UNSPECIFIED && source.kind() != io::ErrorKind::AddrInUse =>
        {
            bind(Ipv4Addr::UNSPECIFIED.into())
        }
        result => result,
    }
}

fn serve(listener: TcpListener, router: Router, stop: CancellationToken) {
    tokio::spawn(async move {
        axum::serve(listener, router)
            .with_graceful_shutdown(stop.cancelled_owned())
            .await
    });
}

/// Returns the maximum number of clients' connections. Each may need another one to an endpoint.
fn max_connections(config: &Config) -> usize {
    let files = rlimit::increase_nofile_limit(u64::MAX).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot raise the limit of open files");
        1_024
    });
    let half = usize::try_from(files / 2).unwrap_or(usize::MAX);
    config.max_connections.min(half)
}

fn connector(config: &Config) -> Connector {
    Connector {
        server_name: config.server_name.clone(),
        ca_file: config.ca_file.clone(),
        token_file: config.token_file.clone(),
    }
}

fn hello(config: &Config) -> Hello {
    Hello {
        protocol_version: PROTOCOL_VERSION,
        pod_name: config.pod_name.clone(),
        process_id: format!("{:032x}", fastrand::u128(..)),
        version: env!("CARGO_PKG_VERSION").into(),
        drains: true,
    }
}

//! The server of the HTTP port.
//!
//! Every pod of the cluster can connect to it. So the number of connections is limited, and each one ends after one request
//! or a timeout.

use std::pin::pin;
use std::time::Duration;

use axum::Router;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use neap_consensus::{ConnectionLimit, LimitedStream};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Maximum number of connections.
const MAX_CONNECTIONS: usize = 2_048;
/// Maximum number of connections from one address. The requests of all users of the command come from the API servers.
const MAX_CONNECTIONS_PER_SOURCE: usize = 128;
/// Time limit for the headers of a request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for a request and its answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Answers requests until `stop` is cancelled, and then completes those in progress. Dropping the future closes all
/// connections.
pub async fn serve(listener: TcpListener, routes: Router, stop: CancellationToken) {
    let limit = ConnectionLimit::new(MAX_CONNECTIONS, MAX_CONNECTIONS_PER_SOURCE);
    let mut connections = JoinSet::new();
    while let Some(accepted) = stop.run_until_cancelled(limit.accept(&listener)).await {
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, _)) => {
                let answering = answer_request(stream, routes.clone(), stop.clone());
                connections.spawn(neap_tasks::counted("HTTP connection", answering));
            }
            Err(error) => {
                // For example out of file descriptors. Retrying at once would only use CPU time.
                tracing::warn!(%error, "cannot accept an HTTP connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

async fn answer_request(stream: LimitedStream, routes: Router, stop: CancellationToken) {
    let mut server = Builder::new(TokioExecutor::new()).http1_only();
    server
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .keep_alive(false);
    let routes = TowerToHyperService::new(routes);
    let mut connection = pin!(server.serve_connection(TokioIo::new(stream), routes));
    let answering = async {
        if let Some(ended) = stop.run_until_cancelled(connection.as_mut()).await {
            return ended;
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    };
    match tokio::time::timeout(REQUEST_TIMEOUT, answering).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(%error, "HTTP connection failed"),
        Err(_) => tracing::debug!("HTTP connection closed: the client is too slow"),
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_sends_no_complete_request_is_disconnected() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let routes = Router::new().route("/", get(|| async { "answer" }));
        let stop = CancellationToken::new();
        let server = tokio::spawn(serve(listener, routes, stop.clone()));
        let begin = Instant::now();
        for (sent, expected) in [
            ("", ""),
            ("G", ""),
            ("GET / HTTP/1.1\r\nhost: x\r\n", ""),
            ("GET / HTTP/1.1\r\nhost: x\r\n\r\n", "answer"),
        ] {
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(sent.as_bytes()).await.unwrap();
            let mut received = String::new();
            stream.read_to_string(&mut received).await.unwrap();
            assert!(received.ends_with(expected), "{sent:?}: {received:?}");
            assert_eq!(received.is_empty(), expected.is_empty(), "{received}");
        }
        assert!(begin.elapsed() < 4 * HEADER_TIMEOUT);
        stop.cancel();
        server.await.unwrap();
    }
}

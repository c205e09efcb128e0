//! The web server. Other users of the machine can connect to it, so connections are limited in number, size and time.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use neap_units::clock::Clock;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::access::Token;
use crate::location::Filter;
use crate::site::Site;
use crate::source::Source;

/// Maximum number of connections. Further ones wait. A browser opens up to six.
const MAX_CONNECTIONS: usize = 128;
/// Maximum size of a request's head. It includes the cookies of all other programs on loopback.
const MAX_HEAD_BYTES: usize = 64 << 10;
/// Time limit of a connection, which serves one request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for the head of the request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves the page on loopback.
pub struct Server {
    listener: TcpListener,
    address: SocketAddr,
    site: Arc<Site>,
}

impl Server {
    /// Listens on `port` of 127.0.0.1, or on any free one if it is 0.
    ///
    /// # Errors
    /// The port cannot be used.
    pub async fn bind(
        port: u16,
        token: Token,
        source: Arc<dyn Source>,
        clock: Arc<dyn Clock>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        Ok(Self {
            address: listener.local_addr()?,
            listener,
            site: Arc::new(Site::new(token, source, clock)),
        })
    }

    /// Returns the link to the overview of one namespace, or of all.
    pub fn link(&self, namespace: Option<&str>) -> String {
        let filter = Filter::of(namespace.unwrap_or_default());
        format!("http://{}{}{filter}", self.address, self.site.base)
    }

    /// Answers requests until the future is dropped.
    pub async fn run(self) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Some(_) = connections.join_next() => {}
                accepted = self.listener.accept(), if connections.len() < MAX_CONNECTIONS => match accepted {
                    Ok((stream, _)) => {
                        let serving = serve(stream, self.site.clone());
                        connections.spawn(neap_tasks::counted("connection of the page", serving));
                    }
                    // For example out of file descriptors. Retrying at once would only use CPU time.
                    Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
                },
            }
        }
    }
}

async fn serve(stream: TcpStream, site: Arc<Site>) {
    let respond = service_fn(move |request: hyper::Request<Incoming>| {
        let site = site.clone();
        async move { Ok::<_, Infallible>(site.respond(request.map(drop)).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(MAX_HEAD_BYTES)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), respond);
    // Browsers abandon requests all the time.
    let _ = tokio::time::timeout(CONNECTION_TIMEOUT, connection).await;
}

#[cfg(test)]
mod tests {
    use neap_units::clock::SystemClock;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::source::fake::FakeSource;

    /// Sends `request`, in which `/TOKEN/` stands for the token. Returns the response, and whether the coordinator was
    /// queried.
    async fn exchange(request: &str) -> (String, bool) {
        let source = FakeSource::new(|_| Ok(Some(serde_json::json!({}))));
        let server = Server::bind(
            0,
            Token::random().unwrap(),
            source.clone(),
            Arc::new(SystemClock),
        );
        let server = server.await.unwrap();
        assert!(server.address.ip().is_loopback());
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        let request = request.replace("/TOKEN/", &server.site.base);
        tokio::spawn(server.run());
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        (response, !source.requests.lock().is_empty())
    }

    #[tokio::test]
    async fn every_response_has_the_policy_and_only_a_view_queries_the_coordinator() {
        for (line, status, queries) in [
            ("GET /TOKEN/", 200, true),
            ("GET /TOKEN/script.js", 200, false),
            ("GET /TOKEN/?offset=x", 400, false),
            ("GET /TOKEN/api/v1/status", 404, false),
            ("GET /", 403, false),
            ("POST /TOKEN/", 405, false),
        ] {
            let (response, queried) =
                exchange(&format!("{line} HTTP/1.1\r\nhost: localhost\r\n\r\n")).await;
            assert!(
                response.starts_with(&format!("HTTP/1.1 {status}")),
                "{line}: {response}"
            );
            assert!(
                response.contains("content-security-policy: default-src 'none';"),
                "{line}"
            );
            assert!(response.contains("referrer-policy: no-referrer"), "{line}");
            assert_eq!(queried, queries, "{line}");
        }
    }

    #[tokio::test]
    async fn a_refresh_succeeds_even_if_the_view_shows_a_failure() {
        let (response, _) =
            exchange("GET /TOKEN/x HTTP/1.1\r\nhost: localhost\r\nx-neap-refresh: 1\r\n\r\n").await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        assert!(
            response.contains("no view at /x") && !response.contains("<html"),
            "{response}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_sends_nothing_is_disconnected() {
        assert_eq!(exchange("").await, (String::new(), false));
    }
}

//! Creates the client of the API server.

use std::time::Duration;

use http::Request;
use http::header::USER_AGENT;
use kube::client::{Body, ClientBuilder};
use kube::{Client, Config};
use neap_control::TIMEOUT;
use tower::util::MapRequestLayer;

use crate::user_agent;

/// Why the client could not be created.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// There is neither a valid kubeconfig nor a valid ServiceAccount of a pod.
    #[error("no configuration for a Kubernetes API server: {0}")]
    Config(#[from] kube::config::InferConfigError),
    /// The configuration is not accepted by the TLS or HTTP library.
    #[error("cannot create a client of the API server: {0}")]
    Client(#[from] kube::Error),
}

/// Maximum time to connect. A dead address must not use up the time of a write. But it includes the TLS handshake, and a
/// process that lacks CPU time may have dozens of those at once.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time without data while a response is expected. It is longer than the time after which the API server ends a
/// watch, because a watch may have no events.
const READ_TIMEOUT: Duration = Duration::from_secs(150);

/// Creates a client from `KUBECONFIG`, `~/.kube/config` or the pod's ServiceAccount. Requests that do not set a
/// User-Agent get one that names the pod `pod_name`.
///
/// # Errors
/// [`ClientError`].
pub async fn infer_client(pod_name: &str) -> Result<Client, ClientError> {
    create_client(Config::infer().await?, pod_name)
}

/// Creates a client that all parts of the coordinator share. Each request in flight has its own connection, so a scale
/// write never waits behind a list.
fn create_client(mut config: Config, pod_name: &str) -> Result<Client, ClientError> {
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    // Without a read timeout, a request on a broken connection waits until TCP gives up, after about 15 minutes.
    config.read_timeout = Some(READ_TIMEOUT);
    // The timeout starts with the request, not when the connection became idle.
    config.reset_reader_on_write = true;
    // By default, the client retries 429, 503 and 504 for minutes. But a write must not outlive the leader's lease
    // under which it was decided. Watches, status and events have their own backoff.
    config.default_retry = false;
    let user_agent = user_agent(pod_name, None);
    let set_defaults = MapRequestLayer::new(move |mut request: Request<Body>| {
        let headers = request.headers_mut();
        headers
            .entry(USER_AGENT)
            .or_insert_with(|| user_agent.clone());
        set_write_timeout(&mut request);
        request
    });
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&set_defaults)
        .build())
}

/// Asks the API server to end a write after [`TIMEOUT`], unless it has a timeout. The server's own limit would let the
/// write of a former leader be applied much later.
fn set_write_timeout(request: &mut Request<Body>) {
    let query = request.uri().query().unwrap_or_default();
    if request.method().is_safe() || query.split('&').any(|pair| pair.starts_with("timeout=")) {
        return;
    }
    let (uri, seconds) = (request.uri(), TIMEOUT.as_secs());
    let separator = if uri.query().is_some() { '&' } else { '?' };
    // Cannot fail, except at the maximum length of a URI.
    if let Ok(uri) = format!("{uri}{separator}timeout={seconds}s").parse() {
        *request.uri_mut() = uri;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    async fn read_head(stream: &mut TcpStream) -> String {
        let mut head = String::new();
        while !head.contains("\r\n\r\n") {
            let mut bytes = [0; 4_096];
            let read = stream.read(&mut bytes).await.unwrap();
            assert_ne!(read, 0, "{head}");
            head.push_str(std::str::from_utf8(&bytes[..read]).unwrap());
        }
        head.to_lowercase()
    }

    #[tokio::test]
    async fn each_write_has_a_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let client = create_client(Config::new(url.parse().unwrap()), "pod").unwrap();
        for (request, expected) in [
            (Request::get("/a?watch=true"), "get /a?watch=true "),
            (Request::delete("/a"), "delete /a?timeout=10s "),
            (Request::post("/a?b=c"), "post /a?b=c&timeout=10s "),
            (Request::patch("/a?timeout=2s"), "patch /a?timeout=2s "),
        ] {
            let sending = Box::pin(client.send(request.body(Body::empty()).unwrap()));
            let receiving = async { read_head(&mut listener.accept().await.unwrap().0).await };
            let (_, head) = tokio::join!(sending, receiving);
            assert!(head.starts_with(expected), "{head}");
        }
    }

    #[tokio::test]
    async fn requests_have_a_user_agent_and_reuse_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let config = Config::new(url.parse().unwrap());
        let client = create_client(config, "neap-coordinator-2").unwrap();
        let requests = tokio::spawn(async move {
            let version = client.apiserver_version().await;
            assert!(matches!(version, Err(kube::Error::Api(status)) if status.code == 503));
            let request = Request::get("/scale")
                .header(USER_AGENT, "neap (another name)")
                .body(Body::empty());
            client.send(request.unwrap()).await.unwrap();
        });
        // Only one connection is accepted.
        let (mut stream, _) = listener.accept().await.unwrap();
        let version = env!("CARGO_PKG_VERSION");
        for expected in [
            format!("neap/{version} (neap-coordinator-2)"),
            "neap (another name)".to_owned(),
        ] {
            let head = read_head(&mut stream).await;
            let user_agents: Vec<&str> = head
                .lines()
                .filter_map(|line| line.strip_prefix("user-agent: "))
                .collect();
            assert_eq!(user_agents, [expected], "{head}");
            let response = b"HTTP/1.1 503 no\r\ncontent-length: 0\r\n\r\n";
            stream.write_all(response).await.unwrap();
        }
        requests.await.unwrap();
    }
}

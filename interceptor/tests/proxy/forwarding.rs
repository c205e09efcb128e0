//! What pods and clients receive.

use std::convert::Infallible;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use neap_proto::http::{Route, Timeouts, UpstreamProtocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::support::{Coordinator, Interceptor, Pki, Pod, endpoint, free_address, request, route};

type Part = Result<Frame<Bytes>, Infallible>;

/// Returns a body, and the queue of its parts.
fn body() -> (mpsc::Sender<Part>, StreamBody<ReceiverStream<Part>>) {
    let (sender, receiver) = mpsc::channel(2);
    (sender, StreamBody::new(ReceiverStream::new(receiver)))
}

async fn send(parts: &mpsc::Sender<Part>, data: &'static str) {
    parts.send(Ok(Frame::data(data.into()))).await.unwrap();
}

struct Fixture {
    interceptor: Interceptor,
    pod: Pod,
    _coordinator: Coordinator,
}

/// An interceptor with a route `web` to one pod, changed by `change`.
async fn with_pod(change: impl FnOnce(&mut Route)) -> Fixture {
    let pki = Pki::new();
    let mut coordinator = Coordinator::start(&pki).await;
    let interceptor = Interceptor::start(&pki, &coordinator.address, &[]);
    let pod = Pod::start().await;
    let mut web = route("web", vec![endpoint(pod.address, true)]);
    change(&mut web);
    coordinator.lead(vec![web]).await;
    interceptor.ready().await;
    Fixture {
        interceptor,
        pod,
        _coordinator: coordinator,
    }
}

#[tokio::test]
async fn the_pod_receives_the_original_host_and_the_client() {
    let fixture = with_pod(|_| {}).await;
    let get = Request::get("/a%20b?c")
        .header("host", "WEB:80")
        .header("connection", "x-secret")
        .header("x-secret", "1");
    let answer = request(fixture.interceptor.proxy, get).await;
    assert_eq!(answer.status, StatusCode::OK);
    let text = answer.body;
    assert!(text.starts_with("HTTP/1.1 GET /a%20b?c\n"), "{text}");
    for expected in [
        "\"host\": \"WEB:80\"",
        "\"x-forwarded-for\": \"127.0.0.1\"",
        "\"x-forwarded-host\": \"WEB:80\"",
        "\"x-forwarded-proto\": \"http\"",
    ] {
        assert!(text.contains(expected), "{expected} is missing in {text}");
    }
    assert!(!text.contains("x-secret"), "{text}");
}

#[tokio::test]
async fn requests_without_a_usable_route_are_refused() {
    let fixture = with_pod(|route| route.problem = "Service 'web' not found".into()).await;
    let answer = fixture.interceptor.get("web", "/").await;
    assert_eq!(answer.status, StatusCode::INTERNAL_SERVER_ERROR);
    assert_eq!(answer.body, "Internal Server Error");
    let answer = fixture.interceptor.get("other", "/").await;
    assert_eq!(answer.status, StatusCode::NOT_FOUND);
    assert!(!answer.headers.contains_key("x-keda-http-cold-start"));
    let call = Request::post("/").header("content-type", "application/grpc+proto");
    let answer = request(fixture.interceptor.proxy, call).await;
    assert_eq!(answer.status, StatusCode::OK);
    assert_eq!(answer.headers["grpc-status"], "12");
}

#[tokio::test]
async fn connections_to_pods_are_reused() {
    let fixture = with_pod(|_| {}).await;
    for _ in 0..20 {
        assert_eq!(
            fixture.interceptor.get("web", "/").await.status,
            StatusCode::OK
        );
    }
    let connections = fixture.pod.state.connections.load(Ordering::SeqCst);
    // A connection is free again shortly after the client has its response.
    assert!(connections < 10, "{connections} connections");
}

#[tokio::test]
async fn a_pod_that_does_not_answer_in_time_causes_504() {
    let fixture = with_pod(|route| {
        route.timeouts = Some(Timeouts {
            response_header_ms: Some(50),
            ..Default::default()
        });
    })
    .await;
    let answer = fixture.interceptor.get("web", "/wait").await;
    assert_eq!(answer.status, StatusCode::GATEWAY_TIMEOUT);
}

#[tokio::test]
async fn bodies_are_streamed_in_both_directions() {
    let fixture = with_pod(|_| {}).await;
    let stream = TcpStream::connect(fixture.interceptor.proxy).await.unwrap();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let (parts, body) = body();
    let post = Request::post("/echo").header("host", "web").body(body);
    send(&parts, "one").await;
    let response = sender.send_request(post.unwrap()).await.unwrap();
    let mut answer = response.into_body();
    // Each part arrives before the next one is sent.
    assert_eq!(next_data(&mut answer).await, "one");
    send(&parts, "two").await;
    assert_eq!(next_data(&mut answer).await, "two");
    drop(parts);
    assert!(answer.frame().await.is_none());
}

async fn next_data(body: &mut hyper::body::Incoming) -> Bytes {
    body.frame().await.unwrap().unwrap().into_data().unwrap()
}

#[tokio::test]
async fn http2_has_trailers_in_both_directions() {
    let fixture = with_pod(|route| route.set_protocol(UpstreamProtocol::Http2)).await;
    let stream = TcpStream::connect(fixture.interceptor.proxy).await.unwrap();
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    let request = |path: &str| Request::post(format!("http://web{path}")).header("te", "trailers");
    let (parts, message) = body();
    send(&parts, "message").await;
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let last = Frame::trailers(trailers.clone());
    parts.send(Ok(last)).await.unwrap();
    drop(parts);
    let echo = request("/echo").body(message).unwrap();
    let response = sender.send_request(echo).await.unwrap();
    let collected = response.into_body().collect().await.unwrap();
    assert_eq!(collected.trailers(), Some(&trailers));
    assert_eq!(collected.to_bytes(), "message");

    let (_, empty) = body();
    let head = request("/head").body(empty).unwrap();
    let response = sender.send_request(head).await.unwrap();
    let head = response.into_body().collect().await.unwrap().to_bytes();
    assert!(
        head.starts_with(b"HTTP/2.0 POST http://web/head\n"),
        "{head:?}"
    );
}

#[tokio::test]
async fn websockets_work_and_count_as_requests() {
    let fixture = with_pod(|_| {}).await;
    let mut client = TcpStream::connect(fixture.interceptor.proxy).await.unwrap();
    let upgrade = "GET /websocket HTTP/1.1\r\nHost: web\r\nConnection: Upgrade\r\n\
        Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: eA==\r\n\r\n";
    client.write_all(upgrade.as_bytes()).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(client.read_u8().await.unwrap());
    }
    let head = String::from_utf8(head).unwrap().to_lowercase();
    assert!(head.starts_with("http/1.1 101"), "{head}");
    assert!(head.contains("upgrade: websocket"), "{head}");
    for frame in [&b"\x81\x85\x01\x02\x03\x04igood"[..], b"\x88\x00"] {
        client.write_all(frame).await.unwrap();
        let mut echo = vec![0; frame.len()];
        client.read_exact(&mut echo).await.unwrap();
        assert_eq!(echo, frame);
    }
    let queue = async || {
        let queue = super::support::get(fixture.interceptor.admin, "admin", "/queue").await;
        let queue: serde_json::Value = serde_json::from_str(&queue.body).unwrap();
        queue["default/web"].clone()
    };
    let counts = queue().await;
    assert!(
        counts["Concurrency"] == 1 && counts["RequestCount"] == 1 && counts["RPS"].is_f64(),
        "{counts}"
    );
    drop(client);
    let mut tick = tokio::time::interval(std::time::Duration::from_millis(5));
    let ended = tokio::time::timeout(super::support::PATIENCE, async {
        while queue().await["Concurrency"] != 0 {
            tick.tick().await;
        }
    });
    ended.await.expect("the request does not end");
}

#[tokio::test]
async fn a_pod_that_closes_idle_connections_costs_no_request() {
    let address = free_address();
    let fixture = with_pod(|route| route.endpoints = vec![endpoint(address, true)]).await;
    for _ in 0..5 {
        let _pod = Pod::start_at(address).await;
        // The connections of the previous pod are closed, perhaps at this moment.
        for _ in 0..3 {
            assert_eq!(
                fixture.interceptor.get("web", "/").await.status,
                StatusCode::OK
            );
        }
    }
}

#[tokio::test]
async fn the_client_receives_the_beginning_of_a_response_that_breaks_off() {
    let listener = TcpListener::bind(free_address()).await.unwrap();
    let endpoints = vec![endpoint(listener.local_addr().unwrap(), true)];
    let fixture = with_pod(|web| web.endpoints = endpoints).await;
    let mut client = TcpStream::connect(fixture.interceptor.proxy).await.unwrap();
    let get = b"GET / HTTP/1.1\r\nhost: web\r\n\r\n";
    client.write_all(get).await.unwrap();
    let (mut pod, _) = listener.accept().await.unwrap();
    pod.read_u8().await.unwrap();
    let beginning = b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf";
    pod.write_all(beginning).await.unwrap();
    pod.shutdown().await.unwrap();
    let mut received = String::new();
    client.read_to_string(&mut received).await.unwrap();
    assert!(received.ends_with("\r\n\r\nhalf"), "{received}");
}

#[test]
fn each_client_gets_its_own_answer_on_quiet_and_busy_threads() {
    let runtime = neap_interceptor::runtime_builder().build().unwrap();
    runtime.block_on(async {
        let fixture = with_pod(|_| {}).await;
        let proxy = fixture.interceptor.proxy;
        for clients in [1, 50, 50, 1] {
            let answers = (0..clients).map(|index| {
                request(
                    proxy,
                    Request::get(format!("/?{index}")).header("host", "web"),
                )
            });
            for (index, answer) in futures::future::join_all(answers).await.iter().enumerate() {
                let expected = format!("HTTP/1.1 GET /?{index}\n");
                assert!(answer.body.starts_with(&expected), "{}", answer.body);
            }
        }
    });
}

//! Exchanges that Go's reverse proxy passes on, and that hyper by itself does not.

use std::convert::Infallible;

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use neap_proto::http::UpstreamProtocol;

use super::hostile::{PREFACE, frame};
use super::support::{ScriptedPod, Wire};

const GET: &str = "GET / HTTP/1.1\r\nHost: web\r\n\r\n";
const EXPECTING: &str =
    "PUT / HTTP/1.1\r\nHost: web\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n";
const NO_CONTENT: &str = "HTTP/1.1 204 No Content\r\n\r\n";
const REFUSAL: &str = "HTTP/1.1 401 Unauthorized\r\ncontent-length: 6\r\n\r\nlog in";

/// Sends a request. Returns the ends of the client and of the pod, which has read the head.
async fn begin(setup: &ScriptedPod, request: &str) -> (Wire, Wire) {
    let mut client = Wire::connect(setup.interceptor.proxy).await;
    client.send(request).await;
    let mut pod = setup.accept().await;
    pod.head().await;
    (client, pod)
}

async fn http1_pod() -> ScriptedPod {
    ScriptedPod::start(UpstreamProtocol::Unspecified).await
}

#[tokio::test]
async fn paths_arrive_escaped_and_queries_and_bodies_unchanged_also_in_a_pipeline() {
    let setup = http1_pod().await;
    let (mut client, mut pod) = begin(&setup, GET).await;
    let target = b"/<a%2F{b}>|`#\xe9?q=\"price\">10%3E#\xe9";
    let expected = r#"POST /%3Ca%2F%7Bb%7D%3E%7C%60%23%E9?q=\"price\">10%3E#\xe9 HTTP/1.1"#;
    let bodies = [
        ("Content-Length: 12\r\n\r\n\r\n\r\nGET /<> ", "/<> "),
        (
            "Transfer-Encoding: chunked\r\n\r\nd\r\n0\r\n\r\nGET /<> \r\n0\r\n\r\n",
            "/<> \r\n0\r\n\r\n",
        ),
        ("\r\n\r\n", ""),
        ("\n", ""),
    ];
    let requests = bodies.map(|(rest, _)| {
        [
            &b"POST "[..],
            target,
            b" HTTP/1.1\r\nHost: web\r\nX: <>\r\n",
            rest.as_bytes(),
        ]
        .concat()
    });
    client.send(requests.concat()).await;
    for (_, end) in bodies {
        pod.send("HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n")
            .await;
        client.expect_status(204).await;
        pod = setup.accept().await;
        let head = pod.read_until("\r\n\r\n").await.escape_ascii().to_string();
        assert!(
            head.starts_with(expected) && head.contains("X: <>"),
            "{head}"
        );
        pod.read_until(end).await;
    }
}

#[tokio::test]
async fn a_repeated_request_keeps_its_query() {
    let setup = http1_pod().await;
    let (_client, pod) = begin(&setup, "GET /?a>1 HTTP/1.1\r\nHost: web\r\n\r\n").await;
    drop(pod);
    assert!(setup.accept().await.head().await.starts_with("GET /?a>1 "));
}

#[tokio::test]
async fn nothing_is_escaped_after_an_upgrade() {
    let setup = http1_pod().await;
    let upgrade = "Connection: upgrade\r\nUpgrade: other\r\n\r\n";
    let request = format!("GET / HTTP/1.1\r\nHost: web\r\n{upgrade}GET /<> .");
    let (_client, mut pod) = begin(&setup, &request).await;
    pod.send(format!("HTTP/1.1 101 Switching Protocols\r\n{upgrade}"))
        .await;
    assert_eq!(pod.read_until(".").await, b"GET /<> .");
}

#[tokio::test]
async fn headers_pass_up_to_their_limits() {
    let setup = http1_pod().await;
    let request = format!(
        "GET / HTTP/1.1\r\nHost: web\r\n{}\r\n",
        "x: 1\r\n".repeat(999)
    );
    for (count, length, status) in [
        (999, 1, 204),
        (1_000, 1, 502),
        (1, 399 << 10, 204),
        (1, 400 << 10, 502),
    ] {
        let (mut client, mut pod) = begin(&setup, &request).await;
        let cookies = format!("Set-Cookie: {}\r\n", "a".repeat(length)).repeat(count);
        pod.send(format!(
            "HTTP/1.1 204 No Content\r\nconnection: close\r\n{cookies}\r\n"
        ))
        .await;
        assert_eq!(
            client.expect_status(status).await.contains(&cookies),
            status == 204
        );
    }
}

#[tokio::test]
async fn obsolete_forms_of_response_headers_arrive_in_the_regular_form() {
    let setup = http1_pod().await;
    let (mut client, mut pod) = begin(&setup, GET).await;
    pod.send("HTTP/1.1 204 No Content\r\na: 1\r\n 2\r\nb : 3\r\n\r\n")
        .await;
    assert!(client.head().await.contains("A: 1 2\r\nB: 3\r\n"));
}

#[tokio::test]
async fn large_headers_and_unannounced_trailers_of_http2_reach_an_http1_client() {
    let setup = ScriptedPod::start(UpstreamProtocol::Http2).await;
    let mut client = Wire::connect(setup.interceptor.proxy).await;
    client.send(GET.repeat(2)).await;
    let service = service_fn(|_| async {
        let mut trailers = HeaderMap::new();
        trailers.insert("server-timing", "db".parse().unwrap());
        let frames = [Frame::data(Bytes::from("ok")), Frame::trailers(trailers)];
        let body = StreamBody::new(futures::stream::iter(frames.map(Ok::<_, Infallible>)));
        Response::builder()
            .header("policy", "a".repeat(100_000))
            .body(body)
    });
    let pod = TokioIo::new(setup.accept().await.0);
    tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(pod, service));
    for _ in 0..2 {
        assert!(client.expect_status(200).await.len() > 100_000);
        assert_eq!(
            client.head().await,
            "2\r\nok\r\n0\r\nServer-Timing: db\r\n\r\n"
        );
    }
}

#[tokio::test]
async fn trailers_arrive_once_and_without_fields_of_framing() {
    let setup = http1_pod().await;
    let request = "GET / HTTP/1.1\r\nHost: web\r\nTE: trailers\r\n\r\n";
    let (mut client, mut pod) = begin(&setup, request).await;
    pod.send("HTTP/1.1 200 OK\r\ntrailer: a\r\ntransfer-encoding: chunked\r\n\r\n")
        .await;
    client.expect_status(200).await;
    pod.send("0\r\na: 1\r\nb: 2\r\ncontent-length: 9\r\n\r\n")
        .await;
    assert_eq!(client.head().await, "0\r\nA: 1\r\nB: 2\r\n\r\n");
}

#[tokio::test]
async fn a_pod_can_refuse_a_body_before_it_is_sent() {
    let setup = http1_pod().await;
    let mut client = Wire::connect(setup.interceptor.proxy).await;
    client.send(EXPECTING).await;
    let mut pod = setup.accept().await;
    assert!(pod.head().await.contains("Expect: 100-continue"));
    pod.send(REFUSAL).await;
    assert!(
        client
            .expect_status(401)
            .await
            .contains("Connection: close")
    );
}

#[tokio::test]
async fn a_pod_gets_the_body_if_it_asks_for_it_or_is_silent() {
    let setup = http1_pod().await;
    let head = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n";
    let both = format!("HTTP/1.1 100 Continue\r\n\r\n{head}");
    for (before, after) in [(both.as_str(), ""), ("", head)] {
        let (mut client, mut pod) = begin(&setup, EXPECTING).await;
        pod.send(before).await;
        client.expect_status(100).await;
        client.send("body").await;
        pod.read_until("body").await;
        pod.send(after).await;
        client.expect_status(200).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_early_answer_reaches_a_client_that_reads_only_after_its_upload() {
    let setup = http1_pod().await;
    let body = vec![0; 8 << 20];
    let request = format!(
        "PUT / HTTP/1.1\r\nHost: web\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    for _ in 0..20 {
        let (mut client, mut pod) = begin(&setup, &request).await;
        tokio::join!(client.send(&body), async move {
            pod.read_until("\0").await;
            pod.send(REFUSAL).await;
        });
        client.expect_status(401).await;
        client.read_until("log in").await;
    }
}

#[tokio::test]
async fn a_connection_stays_open_after_a_complete_upload() {
    let setup = http1_pod().await;
    let request =
        "PUT / HTTP/1.1\r\nHost: web\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n";
    let (mut client, mut pod) = begin(&setup, request).await;
    pod.read_until("0\r\n\r\n").await;
    pod.send(NO_CONTENT).await;
    assert!(!client.expect_status(204).await.contains("close"));
}

#[tokio::test]
async fn a_response_with_an_unknown_transfer_coding_is_refused() {
    let setup = http1_pod().await;
    let (mut client, mut pod) = begin(&setup, GET).await;
    pod.send("HTTP/1.1 200 OK\r\ntransfer-encoding: gzip, chunked\r\n\r\n")
        .await;
    client.expect_status(502).await;
}

#[tokio::test]
async fn a_connection_is_not_used_again_after_an_answer_in_http10() {
    let setup = http1_pod().await;
    let (mut client, mut pod) = begin(&setup, GET).await;
    pod.send("HTTP/1.0 200 OK\r\nconnection: keep-alive\r\ncontent-length: 4\r\n\r\n")
        .await;
    client.expect_status(200).await;
    pod.send("body").await;
    client.read_until("body").await;
    pod.expect_end().await;
}

#[tokio::test]
async fn a_pod_learns_the_origin_and_the_length_of_an_empty_post() {
    let setup = http1_pod().await;
    let mut client = Wire::connect(setup.interceptor.proxy).await;
    client
        .send("POST / HTTP/1.1\r\nHost: web\r\nX-Forwarded-Host:\r\n")
        .await;
    client
        .send("X-Forwarded-For: a\r\nConnection: x-forwarded-for\r\n\r\n")
        .await;
    let head = setup.accept().await.head().await;
    for expected in [
        "Content-Length: 0",
        "X-Forwarded-Host: web",
        "X-Forwarded-For: a, ",
    ] {
        assert!(head.contains(expected), "{head}");
    }
}

#[tokio::test]
async fn the_trailers_of_a_request_lose_their_fields_of_framing() {
    let setup = ScriptedPod::start(UpstreamProtocol::Http2).await;
    let mut client = Wire::connect(setup.interceptor.proxy).await;
    client
        .send("PUT / HTTP/1.1\r\nHost: web\r\nTransfer-Encoding: chunked\r\n\r\n")
        .await;
    client.send("0\r\nContent-Length: 1\r\nA: 1\r\n\r\n").await;
    let service = service_fn(|request: Request<Incoming>| async {
        let body = request.into_body().collect().await.unwrap();
        Response::builder().body(format!("{:?}", body.trailers().unwrap()))
    });
    let pod = TokioIo::new(setup.accept().await.0);
    tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(pod, service));
    client.expect_status(200).await;
    assert_eq!(client.read_until("}").await, br#"{"a": "1"}"#);
}

/// Begins a message on the first stream of HTTP/2, and resets it with the code NO_ERROR once a part has arrived.
async fn expect_no_last_chunk_after_reset(
    mut sender: Wire,
    headers: &[u8],
    receiver: impl Future<Output = Wire>,
) {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const END_HEADERS: u8 = 4;
    sender.send(frame(HEADERS, END_HEADERS, 1, headers)).await;
    sender.send(frame(DATA, 0, 1, b"part")).await;
    let mut receiver = receiver.await;
    receiver.read_until("part\r\n").await;
    sender.send(frame(RST_STREAM, 0, 1, &[0; 4])).await;
    receiver.expect_end().await;
}

#[tokio::test]
async fn an_upload_that_is_reset_without_an_error_does_not_look_complete() {
    /// `POST http://web/` in HPACK.
    const POST: &[u8] = b"\x83\x86\x84\x01\x03web";
    let setup = http1_pod().await;
    let mut client = Wire::connect(setup.interceptor.proxy).await;
    client.send(PREFACE).await;
    expect_no_last_chunk_after_reset(client, POST, setup.accept()).await;
}

#[tokio::test]
async fn the_preface_of_http2_may_arrive_in_pieces() {
    const SETTINGS_ACKNOWLEDGED: &str = "\0\0\0\x04\x01\0\0\0\0";
    let setup = http1_pod().await;
    let mut client = Wire::connect(setup.interceptor.proxy).await;
    for piece in PREFACE.chunks(9) {
        client.send(piece).await;
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    client.read_until(SETTINGS_ACKNOWLEDGED).await;
}

#[tokio::test]
async fn a_response_that_is_reset_without_an_error_does_not_look_complete() {
    const SETTINGS: u8 = 4;
    const STATUS_200: &[u8] = b"\x88";
    /// The type, flags and stream of the frame with the request.
    const REQUEST: &str = "\x01\x05\0\0\0\x01";
    let setup = ScriptedPod::start(UpstreamProtocol::Http2).await;
    let (client, mut pod) = begin(&setup, GET).await;
    pod.send(frame(SETTINGS, 0, 0, &[])).await;
    pod.read_until(REQUEST).await;
    expect_no_last_chunk_after_reset(pod, STATUS_200, async { client }).await;
}

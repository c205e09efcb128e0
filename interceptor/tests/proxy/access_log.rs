//! The access log and trace context.

use std::sync::Arc;

use http::Request;
use serde_json::{Value, json};

use super::support::{Pod, endpoint, request, route, wait_until, with_route};

#[tokio::test]
async fn the_trace_reaches_the_pod_and_the_log() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let writer = Arc::new(log.reopen().unwrap());
    tracing_subscriber::fmt()
        .json()
        .with_env_filter("access=info")
        .with_writer(writer)
        .init();
    let pod = Pod::start().await;
    let web = route("web", vec![endpoint(pod.address, true)]);
    let (interceptor, _coordinator, _stream) = with_route(web, &["--log-requests=true"]).await;
    let trace = "0123456789abcdef".repeat(2);
    let parent = format!("00-{trace}-00000000000000aa-01");
    let get = Request::get("/a?token=secret")
        .header("host", "web")
        .header("traceparent", &parent);
    let answer = request(interceptor.proxy, get).await;
    assert!(answer.body.contains(&parent), "{answer:?}");

    let read = || std::fs::read_to_string(&log).unwrap();
    wait_until("a line in the log", || !read().is_empty()).await;
    let line: Value = serde_json::from_str(&read()).unwrap();
    let fields = ["route", "path", "status", "bytes", "trace_id"].map(|name| &line["fields"][name]);
    assert_eq!(
        json!(fields),
        json!(["web", "/a", 200, answer.body.len(), trace])
    );
}

//! Requests whose pod fails.

use http::{Request, StatusCode};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

use super::support::{Pod, endpoint, free_address, get, request, route, wait_until, with_route};

#[tokio::test]
async fn only_an_idempotent_request_is_repeated_after_its_pod_has_died() {
    let (first, second) = (Pod::start().await, Pod::start().await);
    let to = |pod: &Pod| route("web", vec![endpoint(pod.address, true)]);
    let (interceptor, _coordinator, stream) = with_route(to(&first), &[]).await;
    let [get, post] = [Request::get("/wait"), Request::post("/wait")]
        .map(|one| tokio::spawn(request(interceptor.proxy, one.header("host", "web"))));
    wait_until("the pod has both", || first.current() == 2).await;
    drop(first);
    second.state.gate.add_permits(2);
    stream.send_routes(false, vec![to(&second)]);
    assert_eq!(get.await.unwrap().status, StatusCode::OK);
    assert_eq!(post.await.unwrap().status, StatusCode::BAD_GATEWAY);
    assert_eq!(second.total(), 1);
}

#[tokio::test]
async fn a_request_that_always_fails_is_repeated_three_times() {
    let address = free_address();
    let listener = TcpListener::bind(address).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read_u8().await;
        }
    });
    let web = route("web", vec![endpoint(address, true)]);
    let (interceptor, _coordinator, _stream) = with_route(web, &[]).await;
    let started = tokio::time::Instant::now();
    assert_eq!(
        interceptor.get("web", "/").await.status,
        StatusCode::BAD_GATEWAY
    );
    assert!(
        started.elapsed().as_millis() >= 525,
        "each retry follows a pause"
    );
    let metrics = get(interceptor.metrics, "metrics", "/metrics").await.body;
    assert!(
        metrics.contains("neap_interceptor_retries_total 3\n"),
        "{metrics}"
    );
}

//! Counts of finished and late requests.

use std::time::Duration;

use http::Request;
use neap_proto::http::{Overflow, Route, RouteLoad, StaticResponse, Timeouts};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::support::{Pod, endpoint, get, request, route, wait_until, with_route};

/// No request takes this long.
const HOUR_US: u64 = 3_600_000_000;

fn with_goal(pod: &Pod, max_latency_us: u64) -> Route {
    Route {
        max_latency_us,
        ..route("web", vec![endpoint(pod.address, true)])
    }
}

#[tokio::test]
async fn requests_are_compared_with_the_current_goal() {
    let pod = Pod::start().await;
    let web = with_goal(&pod, HOUR_US);
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    interceptor.get("web", "/").await;
    request(interceptor.proxy, Request::head("/").header("host", "web")).await;
    assert_eq!(stream.latencies_after(&web, 2).await, (2, 0));
    assert_eq!(interceptor.get("web", "/ready").await.status, 503);
    assert_eq!(stream.latencies_after(&web, 3).await, (1, 1));

    stream.send_routes(false, vec![with_goal(&pod, 1), route("first", vec![])]);
    interceptor.wait_for_route("first").await;
    interceptor.get("web", "/").await;
    assert_eq!(stream.latencies_after(&web, 4).await, (1, 1));

    stream.send_routes(false, vec![with_goal(&pod, 0), route("second", vec![])]);
    interceptor.wait_for_route("second").await;
    interceptor.get("web", "/").await;
    let load = stream.wait_for_load(&web, |load| load.received == 5).await;
    assert_eq!(load.latencies, None);
}

#[tokio::test]
async fn requests_that_wait_for_a_start_or_behind_those_do_not_count() {
    let pod = Pod::start().await;
    let mut web = with_goal(&pod, HOUR_US);
    web.max_requests_per_endpoint = 1;
    let mut cold = web.clone();
    cold.endpoints.clear();
    let (interceptor, _coordinator, mut stream) = with_route(cold, &[]).await;
    for _ in 0..2 {
        tokio::spawn(get(interceptor.proxy, "web", "/wait"));
    }
    stream.wait_for_load(&web, |load| load.held == 2).await;
    stream.send_routes(false, vec![web.clone()]);
    wait_until("the first arrives", || pod.current() == 1).await;
    tokio::spawn(get(interceptor.proxy, "web", "/wait"));
    stream.wait_for_load(&web, |load| load.received == 3).await;
    pod.state.gate.add_permits(3);
    assert_eq!(stream.latencies_after(&web, 3).await, (0, 0));
    interceptor.get("web", "/").await;
    assert_eq!(stream.latencies_after(&web, 4).await, (1, 0));
}

#[tokio::test]
async fn a_request_for_which_running_pods_have_no_room_is_late_whoever_answers() {
    for (overflow, status) in [
        (Overflow::Placeholder, 202),
        (Overflow::Fallback, 200),
        (Overflow::Unspecified, 503),
    ] {
        let pod = Pod::start().await;
        let web = Route {
            max_requests_per_endpoint: 1,
            max_held: 1,
            overflow: overflow.into(),
            placeholder: Some(StaticResponse {
                status: 202,
                ..StaticResponse::default()
            }),
            fallback: Some(Box::new(with_goal(&pod, 0))),
            ..with_goal(&pod, HOUR_US)
        };
        let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
        for _ in 0..2 {
            tokio::spawn(get(interceptor.proxy, "web", "/wait"));
        }
        stream.wait_for_load(&web, |load| load.held == 1).await;
        assert_eq!(interceptor.get("web", "/").await.status, status);
        pod.state.gate.add_permits(2);
        assert_eq!(stream.latencies_after(&web, 3).await, (3, 1));
    }
}

#[tokio::test]
async fn a_timeout_below_the_goal_is_late() {
    let pod = Pod::start().await;
    let mut web = with_goal(&pod, HOUR_US);
    web.timeouts = Some(Timeouts {
        response_header_ms: Some(10),
        ..Timeouts::default()
    });
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    assert_eq!(interceptor.get("web", "/wait").await.status, 504);
    assert_eq!(stream.latencies_after(&web, 1).await, (1, 1));
}

#[tokio::test]
async fn a_slow_upload_is_in_time() {
    const GOAL_US: u64 = 5_000_000;
    let pod = Pod::start().await;
    let web = with_goal(&pod, GOAL_US);
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    let mut client = TcpStream::connect(interceptor.proxy).await.unwrap();
    let head = b"POST /after-body HTTP/1.1\r\nhost: web\r\nconnection: close\r\ncontent-length: 2\r\n\r\na";
    client.write_all(head).await.unwrap();
    wait_until("the request arrives", || pod.current() == 1).await;
    tokio::time::sleep(Duration::from_micros(GOAL_US)).await;
    client.write_all(b"b").await.unwrap();
    client.read_to_end(&mut Vec::new()).await.unwrap();
    assert_eq!(stream.latencies_after(&web, 1).await, (1, 0));
}

#[tokio::test]
async fn pods_that_turn_unready_are_no_start_from_zero() {
    let pod = Pod::start().await;
    let mut web = with_goal(&pod, HOUR_US);
    web.placeholder = Some(StaticResponse {
        status: 202,
        ..StaticResponse::default()
    });
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    interceptor.get("web", "/").await;
    assert_eq!(stream.latencies_after(&web, 1).await, (1, 0));
    let unready = vec![endpoint(pod.address, false)];
    for (marker, endpoints, total, expected) in
        [("outage", unready, 2, (1, 1)), ("zero", vec![], 3, (0, 0))]
    {
        web.endpoints = endpoints;
        stream.send_routes(false, vec![web.clone(), route(marker, vec![])]);
        interceptor.wait_for_route(marker).await;
        assert_eq!(interceptor.get("web", "/").await.status, 202);
        assert_eq!(stream.latencies_after(&web, total).await, expected);
    }
}

#[tokio::test]
async fn a_stream_is_reported_while_it_is_open_even_if_the_goal_is_newer() {
    let pod = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut web = route("web", vec![endpoint(pod.local_addr().unwrap(), true)]);
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    tokio::spawn(get(interceptor.proxy, "web", "/"));
    let (mut events, _) = pod.accept().await.unwrap();
    events.read_u8().await.unwrap();
    let head = b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ncontent-length: 1\r\n\r\n";
    events.write_all(head).await.unwrap();
    web.max_latency_us = HOUR_US;
    stream.send_routes(false, vec![web.clone()]);
    let open = |load: &RouteLoad| load.latencies.map(|counts| counts.open_streams);
    stream
        .wait_for_load(&web, |load| open(load) == Some(1))
        .await;
    events.write_all(b"\n").await.unwrap();
    let load = stream.wait_for_load(&web, |load| load.in_flight == 0).await;
    assert_eq!(open(&load), Some(0));
}

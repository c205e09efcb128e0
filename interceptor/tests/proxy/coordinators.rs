//! The interceptor's view of the coordinators, and its own end.

use http::StatusCode;
use neap_proto::http::Routes;
use neap_proto::http::coordinator_message::Message;

use super::support::{
    Coordinator, Interceptor, PATIENCE, Pki, Pod, endpoint, get, route, wait_until, with_route,
};

#[tokio::test]
async fn the_interceptor_authenticates_and_sends_heartbeats() {
    let pki = Pki::new();
    let mut coordinator = Coordinator::start(&pki).await;
    let interceptor = Interceptor::start(&pki, &coordinator.address, &[]);
    let mut stream = coordinator.accept().await;
    assert_eq!(stream.authorization, "Bearer token-of-the-interceptor");
    assert_eq!(stream.hello.pod_name, "interceptor-1");
    assert_eq!(
        stream.hello.protocol_version,
        neap_proto::http::PROTOCOL_VERSION
    );
    assert_eq!(stream.hello.process_id.len(), 32);
    assert_eq!(
        get(interceptor.admin, "admin", "/livez").await.status,
        StatusCode::OK
    );
    let unready = get(interceptor.admin, "admin", "/readyz").await;
    assert_eq!(unready.status, StatusCode::SERVICE_UNAVAILABLE);

    stream.hint(&coordinator.address, 1, &[]);
    stream.send_routes(true, vec![]);
    interceptor.ready().await;
    let first = stream.next_load().await;
    assert!(first.all && first.routes.is_empty());
    let heartbeat = stream.next_load().await;
    assert!(!heartbeat.all && heartbeat.routes.is_empty());
}

#[tokio::test]
async fn a_new_leader_learns_when_the_last_request_ended() {
    let pki = Pki::new();
    let mut first = Coordinator::start(&pki).await;
    let mut second = Coordinator::start(&pki).await;
    let interceptor = Interceptor::start(&pki, &first.address, &[]);
    let pod = Pod::start().await;
    let warm = route("warm", vec![endpoint(pod.address, true)]);
    let mut stream = first.lead(vec![warm.clone()]).await;
    interceptor.ready().await;
    assert_eq!(interceptor.get("warm", "/").await.status, StatusCode::OK);
    stream
        .wait_for_load(&warm, |load| load.idle_seconds.is_some())
        .await;
    // Each heartbeat takes a second.
    for _ in 0..4 {
        stream.next_load().await;
    }

    stream.hint(&second.address, 2, &[]);
    let mut stream = second.accept().await;
    stream.hint(&second.address, 2, &[]);
    let all = stream.next_load().await;
    assert!(all.routes[0].idle_seconds >= Some(1), "{all:?}");
}

#[tokio::test]
async fn a_new_leader_receives_all_loads_and_a_lost_one_does_not_stop_requests() {
    let pki = Pki::new();
    let mut first = Coordinator::start(&pki).await;
    let mut second = Coordinator::start(&pki).await;
    let interceptor = Interceptor::start(&pki, &first.address, &[]);
    let pod = Pod::start().await;
    let cold = route("cold", vec![]);
    let mut warm = route("warm", vec![endpoint(pod.address, true)]);
    warm.service_address = pod.address.to_string();
    let routes = vec![cold.clone(), warm.clone()];
    let mut stream = first.lead(routes.clone()).await;
    interceptor.ready().await;
    let proxy = interceptor.proxy;
    let waiting = tokio::spawn(async move { get(proxy, "cold", "/").await });
    stream.wait_for_load(&cold, |load| load.held == 1).await;

    stream.hint(&second.address, 2, &[]);
    let mut stream = second.accept().await;
    stream.hint(&second.address, 2, &[]);
    stream.send_routes(true, routes);
    let all = stream.next_load().await;
    assert!(all.all);
    assert_eq!(
        (all.routes[0].route.as_str(), all.routes[0].held),
        (cold.id.as_str(), 1)
    );

    drop((first, second, stream));
    interceptor
        .wait_for_metric("neap_interceptor_connected 0")
        .await;
    assert_eq!(interceptor.get("warm", "/").await.status, StatusCode::OK);
    assert!(!waiting.is_finished());
}

#[tokio::test]
async fn requests_complete_before_the_interceptor_ends() {
    let pki = Pki::new();
    let mut coordinator = Coordinator::start(&pki).await;
    let interceptor = Interceptor::start(&pki, &coordinator.address, &[]);
    let pod = Pod::start().await;
    let web = route("web", vec![endpoint(pod.address, true)]);
    let _stream = coordinator.lead(vec![web]).await;
    interceptor.ready().await;
    let proxy = interceptor.proxy;
    let last = tokio::spawn(async move { get(proxy, "web", "/wait").await });
    wait_until("the pod has the request", || pod.current() == 1).await;

    interceptor.shutdown.cancel();
    let mut tick = tokio::time::interval(std::time::Duration::from_millis(5));
    let unready = tokio::time::timeout(PATIENCE, async {
        while get(interceptor.admin, "admin", "/readyz").await.status == StatusCode::OK {
            tick.tick().await;
        }
    });
    unready.await.expect("still ready");
    assert!(!interceptor.task.is_finished());
    pod.state.gate.add_permits(1);
    let answer = last.await.unwrap();
    assert_eq!((answer.status, &*answer.body), (StatusCode::OK, "done"));
    assert_eq!(answer.headers["connection"], "close");
    let ended = tokio::time::timeout(PATIENCE, interceptor.task).await;
    ended
        .expect("the interceptor does not end")
        .unwrap()
        .unwrap();
}

#[tokio::test]
async fn requests_that_still_wait_at_the_end_are_refused() {
    let pki = Pki::new();
    let mut coordinator = Coordinator::start(&pki).await;
    let flags = ["--drain-timeout=10ms"];
    let interceptor = Interceptor::start(&pki, &coordinator.address, &flags);
    let cold = route("web", vec![]);
    let mut stream = coordinator.lead(vec![cold.clone()]).await;
    interceptor.ready().await;
    let proxy = interceptor.proxy;
    let waiting = tokio::spawn(async move { get(proxy, "web", "/").await });
    stream.wait_for_load(&cold, |load| load.held == 1).await;

    interceptor.shutdown.cancel();
    let answer = waiting.await.unwrap();
    assert_eq!(answer.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(answer.headers["retry-after"], "1");
    let ended = tokio::time::timeout(PATIENCE, interceptor.task).await;
    ended
        .expect("the interceptor does not end")
        .unwrap()
        .unwrap();
}

#[tokio::test]
async fn a_request_goes_on_waiting_while_the_routes_arrive_in_parts() {
    let cold = route("web", vec![]);
    let (interceptor, _coordinator, mut stream) = with_route(cold.clone(), &[]).await;
    let waiting = tokio::spawn(get(interceptor.proxy, "web", "/"));
    stream.wait_for_load(&cold, |load| load.held == 1).await;
    let pod = Pod::start().await;
    stream.send(Message::Routes(Routes {
        all: true,
        more: true,
        ..Default::default()
    }));
    stream.send_routes(false, vec![route("web", vec![endpoint(pod.address, true)])]);
    assert_eq!(waiting.await.unwrap().status, StatusCode::OK);
}

//! Placeholders, fallbacks and static routes.

use neap_proto::http::{
    Header, Overflow, Page, Route, Rule, StaticResponse, StaticRoute, Timeouts,
};

use super::support::{
    Coordinator, Interceptor, Pki, Pod, endpoint, get, route, wait_until, with_route,
};

fn response(status: u32) -> Option<StaticResponse> {
    let header = |(name, value): (&str, &str)| Header {
        name: name.into(),
        value: Some(value.into()),
    };
    let page = |name: &str| Page {
        name: name.into(),
        content: name.into(),
    };
    Some(StaticResponse {
        status,
        headers: [
            ("refresh", "2"),
            ("content-length", "1"),
            ("transfer-encoding", "gzip"),
        ]
        .map(header)
        .into(),
        body: None,
        pages: ["index.html", "a.css"].map(page).into(),
    })
}

fn with_fallback(pod: &Pod) -> Route {
    Route {
        fallback: Some(Box::new(route("", vec![endpoint(pod.address, true)]))),
        ..route("web", vec![])
    }
}

/// Returns a route without pods whose requests go to the fallback after 10 ms.
fn impatient(pod: &Pod) -> Route {
    Route {
        timeouts: Some(Timeouts {
            readiness_ms: Some(10),
            ..Default::default()
        }),
        ..with_fallback(pod)
    }
}

/// Returns the fallback of `web`, as reports and drains name it.
fn fallback() -> Route {
    Route {
        id: "fallback/default/web".into(),
        ..Route::default()
    }
}

#[tokio::test]
async fn a_placeholder_answers_at_once_and_wakes_the_workload() {
    let web = Route {
        placeholder: response(202),
        ..route("web", vec![])
    };
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    let answer = interceptor.get("web", "/").await;
    assert_eq!((answer.status.as_u16(), &*answer.body), (202, "index.html"));
    assert_eq!(answer.headers["refresh"], "2");
    assert!(!answer.headers.contains_key("transfer-encoding"));
    assert_eq!(
        interceptor.get("web", "/a.css").await.headers["content-type"],
        "text/css; charset=utf-8"
    );
    assert_eq!(interceptor.get("web", "/missing").await.body, "");
    stream.wait_for_load(&web, |load| load.received == 3).await;
}

#[tokio::test]
async fn requests_beyond_the_limit_get_the_placeholder_or_the_fallback() {
    let pod = Pod::start().await;
    for (overflow, placeholder, status) in [
        (Overflow::Placeholder, response(202), 202),
        (Overflow::Fallback, None, 200),
        (Overflow::Unspecified, None, 503),
    ] {
        let web = Route {
            placeholder,
            max_held: 1,
            overflow: overflow.into(),
            ..with_fallback(&pod)
        };
        let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
        let waiting = tokio::spawn(get(interceptor.proxy, "web", "/"));
        stream.wait_for_load(&web, |load| load.held == 1).await;
        assert_eq!(interceptor.get("web", "/").await.status, status);
        waiting.abort();
    }
}

#[tokio::test]
async fn the_fallback_answers_if_no_pod_is_ready_in_time() {
    let pod = Pod::start().await;
    let (interceptor, _coordinator, _stream) = with_route(impatient(&pod), &[]).await;
    let answer = interceptor.get("web", "/a").await;
    assert!(answer.body.starts_with("HTTP/1.1 GET /a\n"), "{answer:?}");
    assert!(!answer.headers.contains_key("x-keda-http-cold-start"));
}

#[tokio::test]
async fn a_request_counts_for_its_route_and_for_the_fallback() {
    let pod = Pod::start().await;
    let web = impatient(&pod);
    let pki = Pki::new();
    let mut coordinator = Coordinator::start(&pki).await;
    let interceptor = Interceptor::start(&pki, &coordinator.address, &[]);
    let mut stream = coordinator.lead(vec![web.clone()]).await;
    interceptor.ready().await;
    let slow = tokio::spawn(get(interceptor.proxy, "web", "/wait"));
    wait_until("the request arrives", || pod.current() == 1).await;
    for id in [&web, &fallback()] {
        stream.wait_for_load(id, |load| load.in_flight == 1).await;
    }

    // Neither a version without the fallback nor a new stream loses it.
    stream.send_routes(false, vec![route("web", vec![]), route("marker", vec![])]);
    interceptor.wait_for_route("marker").await;
    stream.expire();
    let mut stream = coordinator.lead(vec![web]).await;
    stream
        .wait_for_load(&fallback(), |load| load.in_flight == 1)
        .await;
    pod.state.gate.add_permits(1);
    assert_eq!(slow.await.unwrap().status, 200);
    stream
        .wait_for_load(&fallback(), |load| {
            (load.in_flight, load.received) == (0, 1)
        })
        .await;
}

#[tokio::test]
async fn a_request_waits_for_the_first_pod_of_the_fallback() {
    let pod = Pod::start().await;
    let mut web = impatient(&pod);
    web.fallback = Some(Box::default());
    let (interceptor, _coordinator, mut stream) = with_route(web, &[]).await;
    let waiting = tokio::spawn(get(interceptor.proxy, "web", "/"));
    stream
        .wait_for_load(&fallback(), |load| load.held == 1)
        .await;
    stream.send_routes(false, vec![impatient(&pod)]);
    assert_eq!(waiting.await.unwrap().status, 200);
}

#[tokio::test]
async fn a_request_beyond_the_limit_wakes_the_fallback_but_does_not_wait_for_it() {
    let web = Route {
        max_held: 1,
        overflow: Overflow::Fallback.into(),
        fallback: Some(Box::default()),
        ..route("web", vec![])
    };
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    let waiting = tokio::spawn(get(interceptor.proxy, "web", "/"));
    stream.wait_for_load(&web, |load| load.held == 1).await;
    assert_eq!(interceptor.get("web", "/").await.status, 503);
    waiting.abort();
    // If the request had waited, its first report would say so.
    let load = stream
        .wait_for_load(&fallback(), |load| load.received == 1)
        .await;
    assert_eq!(load.held, 0);
}

#[tokio::test]
async fn requests_wait_for_a_drained_fallback_and_only_for_that() {
    let (pod, own) = (Pod::start().await, Pod::start().await);
    let mut web = impatient(&pod);
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    stream.drain(&fallback()).await;
    let waiting = tokio::spawn(get(interceptor.proxy, "web", "/"));
    stream
        .wait_for_load(&fallback(), |load| load.held == 1)
        .await;

    web.endpoints.push(endpoint(own.address, true));
    stream.send_routes(false, vec![web, route("marker", vec![])]);
    interceptor.wait_for_route("marker").await;
    assert_eq!(interceptor.get("web", "/").await.status, 200);
    assert_eq!((own.total(), pod.total()), (1, 0));
    stream.resume(&fallback());
    assert_eq!(waiting.await.unwrap().status, 200);
    assert_eq!(pod.total(), 1);
}

#[tokio::test]
async fn static_routes_neither_wait_nor_count() {
    let static_route = |host: &str, path: &str, status, always| StaticRoute {
        rules: vec![Rule {
            hosts: vec![host.into()],
            paths: vec![path.into()],
            headers: vec![],
        }],
        response: response(status),
        always,
    };
    let mut web = route("web", vec![]);
    web.static_routes = vec![
        static_route("*.web", "/", 410, true),
        static_route("web", "/health/details", 403, true),
        static_route("*", "/health", 202, false),
    ];
    let (interceptor, _coordinator, mut stream) = with_route(web.clone(), &[]).await;
    assert_eq!(interceptor.get("web", "/health/a").await.status, 202);
    let waiting = tokio::spawn(get(interceptor.proxy, "web", "/healthy"));
    stream.wait_for_load(&web, |load| load.held == 1).await;

    let pod = Pod::start().await;
    web.endpoints.push(endpoint(pod.address, true));
    stream.send_routes(false, vec![web]);
    assert_eq!(waiting.await.unwrap().status, 200);
    assert_eq!(interceptor.get("web", "/health").await.status, 200);
    assert_eq!(
        interceptor.get("WEB:80", "/health/details").await.status,
        403
    );
    let queue = get(interceptor.admin, "admin", "/queue").await.body;
    assert!(queue.contains("\"RequestCount\":1,"), "{queue}");
}

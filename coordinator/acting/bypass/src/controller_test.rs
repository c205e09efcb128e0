//! Tests the controller and its watch against a fake API server, in virtual time.

use http::Method;
use neap_api::http::{RequestMetric, RouteId, RouteKind};
use neap_cluster::partial::service_info;
use neap_cluster::testing::pod;
use neap_cluster::{GroupPhase, GroupStatus, Readiness};
use neap_control::testing::{FakeLease, Role};
use neap_fakes::ApiServer;
use neap_kube_access::{EndpointState, ObjectWatcher, Scope};
use neap_signals::{NodeTime, SeriesKey, Signal, SignalLimits, StreamWriter};
use neap_triggers::Requests;
use neap_units::clock::{BootClock, BootTime, ManualClock};
use neap_units::{BootId, NodeName, PodUid};
use serde_json::{Value, json};

use super::*;

#[path = "namespace_ports_test.rs"]
mod namespace_ports;
#[path = "route_services_test.rs"]
mod route_services;
#[path = "stand_in_test.rs"]
mod stand_in;

const SLICES: &str = "/apis/discovery.k8s.io/v1/endpointslices";
const SLICE: &str = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices/web-bypass-neap";
const POD_SLICE: &str =
    "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices/web-bypass-neap.uid-shop-web";
const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/shop/events";
const POD: &str = "10.0.1.1";
const INTERCEPTOR: &str = "10.0.0.1";

/// A leader, one interceptor, and the route `web` with the annotation and one pod.
struct Bench {
    api: ApiServer,
    cache: Arc<ClusterCache>,
    store: Arc<SignalStore>,
    clock: ManualClock,
    slices: watch::Receiver<BypassSlices>,
    leave: watch::Sender<bool>,
    agent: StreamWriter,
    /// Number of series that the agent reports.
    series: u32,
    /// The integral of each pod's busy connections, and their number. `None` while the agent is silent.
    busy: Option<(f64, u64)>,
}

fn web(kind: RouteKind) -> RouteId {
    RouteId::new(kind, ObjectKey::new("shop", "web"))
}

/// Returns a slice that leads to one address.
fn slice_to(path: &str, address: &str) -> Value {
    let labels = json!({"kubernetes.io/service-name": "web-bypass", "neap.dev/path": path});
    json!({
        "metadata": {"name": "web-bypass-neap", "namespace": "shop", "labels": labels},
        "addressType": "IPv4", "ports": [{"port": 8080}], "endpoints": [{"addresses": [address]}],
    })
}

/// Returns the slice that a former leader has written for the pod `name`.
fn slice_of_pod(name: &str, address: &str) -> Value {
    let mut slice = slice_to("pods", address);
    slice["metadata"]["name"] = json!(format!("web-bypass-neap.uid-shop-{name}"));
    slice
}

/// Accepts writes and deletions of the slice at `path`, and shows them in the watch.
fn serve(api: &ApiServer, path: &str) {
    let [name, _, namespace] = path.rsplit('/').take(3).collect::<Vec<_>>()[..] else {
        panic!("{path}")
    };
    for (method, event) in [(Method::PATCH, "MODIFIED"), (Method::DELETE, "DELETED")] {
        let (server, name, namespace) = (api.clone(), name.to_owned(), namespace.to_owned());
        api.handle(method, path, move |sent| {
            let mut slice = sent.body.clone();
            if slice.is_null() {
                slice = slice_to("pods", POD);
            }
            slice["metadata"]["name"] = json!(name);
            slice["metadata"]["namespace"] = json!(namespace);
            server.tell(SLICES, event, slice.clone());
            (200, Vec::new(), slice)
        });
    }
}

impl Bench {
    fn start(is_enabled: bool, slices: Vec<Value>) -> Self {
        Self::start_with(is_enabled, slices, true)
    }

    /// Unless `is_watched`, the controller never learns which slices exist.
    fn start_with(is_enabled: bool, slices: Vec<Value>, is_watched: bool) -> Self {
        Self::start_as(is_enabled, slices, is_watched, None)
    }

    /// With `stand_ins`, so many replicas that know no leader take the leader's place.
    fn start_as(
        is_enabled: bool,
        slices: Vec<Value>,
        is_watched: bool,
        stand_ins: Option<usize>,
    ) -> Self {
        let (api, client) = ApiServer::new();
        api.watch(SLICES, slices);
        serve(&api, SLICE);
        let clock = ManualClock::new(
            BootTime::from_micros(1_000_000),
            jiff::Timestamp::UNIX_EPOCH,
        );
        let (cache, store) = (
            Arc::new(ClusterCache::new()),
            SignalStore::new(SignalLimits::default()),
        );
        let (sender, slices) = watch::channel(BypassSlices::default());
        let watcher = ObjectWatcher {
            client: client.clone(),
            scope: Scope::Cluster,
            cache: cache.clone(),
            clock: Arc::new(clock.clone()),
            stop: Default::default(),
        };
        namespace_ports::serve_config_map(&api);
        tokio::spawn(watcher.clone().watch_namespace_ports("neap".into()));
        tokio::spawn(watcher.watch_bypass_slices(sender));
        let lease = FakeLease::default();
        if stand_ins.is_some() {
            lease.set(Role::Follower);
        }
        let api_client = || {
            ApiClient::new(
                client.clone(),
                Arc::new(clock.clone()),
                "leader",
                lease.lease(),
            )
        };
        let control = lease.control(Arc::new(clock.clone()));
        tokio::spawn(control.clone().send_events(Arc::new(api_client())));
        let (_, unknown) = watch::channel(BypassSlices::default());
        let controller = || BypassController {
            api: api_client(),
            route_slice_api: api_client(),
            route_service_api: api_client(),
            control: control.clone(),
            bypass_target_ref: false,
            route_service_target_ref: true,
            cache: cache.clone(),
            slices: if is_watched { &slices } else { &unknown }.clone(),
            store: store.clone(),
            sampling_plan: Arc::default(),
            interceptors: ("neap".into(), "app=interceptor".parse().unwrap()),
            namespace_ports: 2,
            is_enabled,
            clock: Arc::new(clock.clone()),
        };
        let (leave, mut leaving) = watch::channel(false);
        if let Some(stand_ins) = stand_ins {
            for replica in (0..stand_ins).map(|_| controller()) {
                tokio::spawn(async move { replica.stand_in(|| false).await });
            }
        } else {
            let leader = controller();
            tokio::spawn(async move { leader.lead(&mut State::default(), &mut leaving).await });
        }

        let requests = Requests {
            route: web(RouteKind::HttpScaledObject),
            metrics: [RequestMetric::Concurrency { target: 10 }].into(),
        };
        let now = clock.boottime();
        store
            .requests()
            .set_subscriptions(&requests.route.object, &[&requests], now);
        let (node, boot) = (NodeName::new("n1").unwrap(), BootId::new("boot").unwrap());
        let agent = store.connect(node, boot, 1, now).unwrap();
        let mut bench = Self {
            api,
            cache,
            store,
            clock,
            slices,
            leave,
            agent,
            series: 0,
            busy: Some((0.0, 0)),
        };
        bench.pod("neap", "interceptor", INTERCEPTOR);
        bench.add_pod("web", POD);
        bench.service("web", json!({"app": "web"}));
        bench.route("first", true);
        bench
    }

    /// Starts with a Service, and returns when requests go to the pod.
    async fn bypassing(selector: Value) -> Self {
        let mut bench = Self::start(true, Vec::new());
        bench.service("web-bypass", selector);
        bench.busy = Some((0.0, 3));
        bench.pass(1).await;
        assert_eq!(bench.endpoints(), [INTERCEPTOR]);
        bench.pass(11).await;
        assert!(bench.slice().unwrap().leads_to_pods);
        bench
    }

    fn pod(&self, namespace: &str, app: &str, address: &str) {
        let pod = pod(namespace, app).label("app", app).node("n1");
        let pod = pod.with(|pod| pod.ips = [address.parse().unwrap()].into());
        self.cache.apply_pod(pod.done());
    }

    /// Adds a pod of the route, with its agent's series.
    fn add_pod(&mut self, name: &str, address: &str) {
        let pod = pod("shop", name).label("app", "web").node("n1");
        let pod = pod.with(|pod| pod.ips = [address.parse().unwrap()].into());
        self.cache.apply_pod(pod.done());
        let uid = PodUid::new(&format!("uid-shop-{name}")).unwrap();
        serve(&self.api, &format!("{SLICE}.{uid}"));
        for signal in [
            Signal::BusyConnections(8080),
            Signal::ActiveConnections(8080),
        ] {
            self.series += 1;
            let key = SeriesKey::pod(&uid, signal);
            self.agent
                .batch()
                .unwrap()
                .define_series(self.series, key, Duration::from_secs(1), false)
                .unwrap();
        }
    }

    fn add_pods(&mut self, numbers: std::ops::RangeInclusive<u8>) {
        for number in numbers {
            self.add_pod(&format!("web-{number}"), &format!("10.0.2.{number}"));
        }
    }

    fn set_busy(&mut self, busy: u64) {
        self.busy = self.busy.map(|(integral, _)| (integral, busy));
    }

    fn service(&self, name: &str, selector: Value) {
        let spec = json!({"selector": selector, "ports": [{"port": 80, "targetPort": 8080}]});
        let service = serde_json::from_value(json!({"metadata": {}, "spec": spec})).unwrap();
        self.cache
            .apply_service(&ObjectKey::new("shop", name), service_info(&service));
    }

    fn route(&self, uid: &str, bypasses: bool) {
        let annotations = json!({"neap.dev/bypass-when-warm": bypasses.to_string()});
        self.annotated_route(uid, annotations);
    }

    fn annotated_route(&self, uid: &str, annotations: Value) {
        let route = json!({
            "metadata": {"name": "web", "namespace": "shop", "uid": uid, "annotations": annotations},
            "spec": {"hosts": ["example.com"], "scaleTargetRef": {"name": "web", "service": "web", "port": 80}},
        });
        self.cache
            .apply_http_scaled_object(serde_json::from_value(route).unwrap());
    }

    /// Lets time pass while the agent reports.
    async fn pass(&mut self, seconds: u32) {
        for _ in 0..seconds * 5 {
            self.clock.advance(INTERVAL);
            let now = self.clock.boottime();
            if let Some((integral, busy)) = &mut self.busy {
                *integral += *busy as f64 * INTERVAL.as_secs_f64();
                let at = NodeTime::from_nanos(now.as_nanos());
                let mut batch = self.agent.batch().unwrap();
                for id in 1..=self.series {
                    batch.append_gauge(id, at, *integral, *busy);
                }
                batch.heartbeat(at, now);
            }
            // Tokio's paused clock advances only when all tasks wait.
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Returns the slice of the route.
    fn slice(&self) -> Option<Arc<neap_kube_access::BypassSlice>> {
        let name = ObjectKey::new("shop", "web-bypass-neap");
        self.slices.borrow().by_name.get(&name).cloned()
    }

    /// Returns the ready endpoints of all slices.
    fn endpoints(&self) -> Vec<String> {
        let slices = self.slices.borrow();
        assert!(!slices.by_name.is_empty());
        let all = slices.by_name.values().flat_map(|slice| &slice.endpoints);
        let ready = all.filter(|endpoint| endpoint.state == EndpointState::Ready);
        ready.map(|endpoint| endpoint.address.to_string()).collect()
    }

    fn writes(&self) -> usize {
        self.api.all(&Method::PATCH).len() + self.api.all(&Method::DELETE).len()
    }

    fn owners(&self) -> Value {
        self.api.last(SLICE).body["metadata"]["ownerReferences"].clone()
    }

    fn in_flight(&self) -> u64 {
        let route = web(RouteKind::HttpScaledObject);
        self.store
            .requests()
            .read(&route, self.clock.boottime())
            .in_flight
    }

    fn unread_pods(&self) -> usize {
        let (route, now) = (web(RouteKind::HttpScaledObject), self.clock.boottime());
        self.store.requests().read(&route, now).unread_pods
    }

    #[track_caller]
    fn assert_event(&self, part: &str) {
        let note = self.api.last(EVENTS).body["note"].to_string();
        assert!(note.contains(part), "{note}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_pod_is_not_kept_for_a_bypass_that_cannot_exist() {
    let mut bench = Bench::start(true, Vec::new());
    bench.pass(1).await;
    assert_eq!((bench.in_flight(), bench.api.count(SLICE)), (0, 0));
    bench.assert_event("a bypass needs the Service");

    bench.api.fail(SLICE, 403);
    bench.service("web-bypass", Value::Null);
    bench.pass(11).await;
    assert_eq!(bench.in_flight(), 0);
    bench.assert_event("refused");
}

#[tokio::test(start_paused = true)]
async fn the_last_pod_stays_while_the_slice_leads_to_it() {
    let mut bench = Bench::bypassing(Value::Null).await;
    assert_eq!(bench.in_flight(), 3);
    bench.api.fail(SLICE, 403);
    bench.set_busy(0);
    bench.pass(40).await;
    assert_eq!(bench.endpoints(), [POD]);
    assert_eq!(bench.in_flight(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_slice_that_is_deleted_or_changed_is_written_again() {
    let mut bench = Bench::start(true, Vec::new());
    bench.service("web-bypass", Value::Null);
    bench.pass(3).await;
    assert!(
        bench
            .api
            .last(SLICES)
            .query
            .contains("managed-by%3Dneap.dev")
    );
    for (event, writes) in [("DELETED", 2), ("MODIFIED", 3)] {
        bench
            .api
            .tell(SLICES, event, slice_to("interceptors", "10.9.9.9"));
        bench.pass(3).await;
        assert_eq!(bench.endpoints(), [INTERCEPTOR]);
        assert_eq!(bench.api.count(SLICE), writes);
    }
}

#[tokio::test(start_paused = true)]
async fn the_slice_outlives_a_route_that_returns_without_the_annotation() {
    let mut bench = Bench::start(true, Vec::new());
    bench.service("web-bypass", json!({"app": "web"}));
    bench.pass(1).await;
    assert_eq!(bench.owners(), json!([]));
    bench.cache.remove_route(&web(RouteKind::HttpScaledObject));
    bench.pass(1).await;
    assert!(bench.endpoints().is_empty(), "Kubernetes has the pod");
    bench.route("second", false);
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
}

#[tokio::test(start_paused = true)]
async fn the_slice_follows_the_interceptors_whatever_becomes_of_the_route() {
    let mut bench = Bench::bypassing(Value::Null).await;
    bench.route("first", false);
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);

    bench.cache.remove_route(&web(RouteKind::HttpScaledObject));
    bench.pod("neap", "interceptor", "10.0.0.2");
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), ["10.0.0.2"]);
    bench.cache.remove_pod("neap", "interceptor");
    bench.pass(1).await;
    assert!(bench.endpoints().is_empty());

    bench.route("second", false);
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [POD], "there is no interceptor");
}

#[tokio::test(start_paused = true)]
async fn an_interceptor_route_takes_over_the_slice_of_its_name() {
    let mut bench = Bench::bypassing(Value::Null).await;
    let route = json!({
        "metadata": {"name": "web", "namespace": "shop", "uid": "new"},
        "spec": {"target": {"service": "web", "port": 80}, "scalingMetric": {"concurrency": {"targetValue": 5}}},
    });
    bench
        .cache
        .apply_interceptor_route(serde_json::from_value(route).unwrap());
    let writes = bench.api.count(SLICE);
    bench.pass(15).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    assert_eq!(bench.api.count(SLICE), writes + 1);
}

#[tokio::test(start_paused = true)]
async fn while_the_bypass_is_off_only_existing_slices_are_kept() {
    let mut bench = Bench::start(false, vec![slice_to("pods", POD)]);
    bench.service("web-bypass", Value::Null);
    bench.busy = Some((0.0, 3));
    bench.pass(15).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    assert_eq!(bench.in_flight(), 3, "clients keep their connections");
    bench.assert_event("interceptor.bypass=true");
    bench.pod("neap", "interceptor", "10.0.0.2");
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), ["10.0.0.2"]);

    bench
        .cache
        .remove_service(&ObjectKey::new("shop", "web-bypass"));
    bench.pass(59).await;
    assert!(bench.api.all(&Method::DELETE).is_empty());
    bench.pass(2).await;
    assert_eq!(bench.api.last(SLICE).method, Method::DELETE);
    bench.service("web-bypass", Value::Null);
    bench.pass(3).await;
    assert_eq!(bench.slice(), None);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_stops_leaves_no_address_of_a_pod() {
    let mut bench = Bench::bypassing(Value::Null).await;
    bench.leave.send_replace(true);
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    assert!(bench.leave.is_closed());

    let mut bench = Bench::start(true, Vec::new());
    bench.service("web-bypass", json!({"app": "web"}));
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    bench.leave.send_replace(true);
    bench.pass(1).await;
    assert!(bench.endpoints().is_empty(), "Kubernetes has the pod");
}

#[tokio::test(start_paused = true)]
async fn with_a_selector_the_slice_only_adds_the_interceptors() {
    let mut bench = Bench::bypassing(json!({"app": "web"})).await;
    assert!(bench.endpoints().is_empty());
    bench.set_busy(0);
    bench.pass(30).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    assert_eq!(bench.in_flight(), 0);
    bench.busy = None;
    bench.pass(30).await;
    assert_eq!(bench.in_flight(), 1, "the pod may have requests");

    let mut bench = Bench::bypassing(json!({"app": "web"})).await;
    bench.service("web-bypass", json!({"app": "typo"}));
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    bench.assert_event("must be those of Service");
}

#[tokio::test(start_paused = true)]
async fn each_pod_owns_its_address_and_the_interceptors_are_the_fallback() {
    let mut bench = Bench::bypassing(Value::Null).await;
    assert_eq!(bench.endpoints(), [POD]);
    let of_pod = bench.api.last(POD_SLICE).body;
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": "uid-shop-web"});
    assert_eq!(of_pod["metadata"]["ownerReferences"], json!([owner]));
    assert_eq!(of_pod["metadata"]["labels"]["neap.dev/pod"], "uid-shop-web");
    let of_route = bench.api.last(SLICE).body;
    let conditions = json!({"ready": false, "serving": true, "terminating": true});
    let endpoint = json!({"addresses": [INTERCEPTOR], "conditions": conditions, "nodeName": "n1"});
    assert_eq!(of_route["endpoints"], json!([endpoint]));
    assert_eq!(of_route["ports"][0]["port"], 8080);

    let writes = bench.writes();
    bench.add_pod("second", "10.0.1.2");
    bench.pass(10).await;
    assert_eq!(bench.endpoints(), ["10.0.1.2", POD]);
    bench.cache.remove_pod("shop", "web");
    bench.pass(10).await;
    assert_eq!(bench.endpoints(), ["10.0.1.2"]);
    assert_eq!(bench.writes(), writes + 2, "one for each change");
}

#[tokio::test(start_paused = true)]
async fn the_interceptors_stay_while_a_pod_has_no_slice() {
    let mut bench = Bench::start(true, Vec::new());
    bench.service("web-bypass", Value::Null);
    bench.api.fail(POD_SLICE, 403);
    bench.set_busy(3);
    bench.pass(80).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    assert_eq!(bench.api.count(POD_SLICE), 6, "the interval doubles");
    bench.assert_event("refused");
    bench.set_busy(0);
    bench.pass(30).await;
    assert_eq!(bench.in_flight(), 0);

    let mut bench = Bench::bypassing(Value::Null).await;
    bench.add_pod("second", "10.0.1.2");
    bench.api.fail(&format!("{SLICE}.uid-shop-second"), 403);
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR, POD]);
}

#[tokio::test(start_paused = true)]
async fn the_slice_of_a_pod_delays_not_the_interceptors_but_the_cooldown() {
    let mut bench = Bench::bypassing(Value::Null).await;
    bench.api.fail(POD_SLICE, 500);
    bench.set_busy(0);
    bench.pass(40).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR, POD]);
    assert_eq!(bench.in_flight(), 1);

    serve(&bench.api, POD_SLICE);
    bench.pass(8).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    assert_eq!(bench.in_flight(), 1, "not every node knows it yet");
    bench.pass(10).await;
    assert_eq!(bench.in_flight(), 0);
}

#[tokio::test(start_paused = true)]
async fn slices_of_pods_that_a_former_leader_has_left_are_deleted() {
    for is_enabled in [true, false] {
        let mut of_route = slice_to("pods", INTERCEPTOR);
        of_route["endpoints"][0]["conditions"] = json!({"ready": false, "terminating": true});
        let left = vec![
            of_route,
            slice_of_pod("web", POD),
            slice_of_pod("evicted", "10.0.1.9"),
        ];
        let mut bench = Bench::start(is_enabled, left);
        serve(&bench.api, &format!("{SLICE}.uid-shop-evicted"));
        bench.api.fail(SLICE, 500);
        bench.service("web-bypass", Value::Null);
        bench.pass(1).await;
        assert_eq!(bench.endpoints(), [POD], "the interceptors are not back");
        serve(&bench.api, SLICE);
        bench.pass(3).await;
        assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_service_that_gains_a_selector_loses_the_slices_of_its_pods() {
    let mut bench = Bench::bypassing(Value::Null).await;
    bench.service("web-bypass", json!({"app": "web"}));
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    bench.pass(11).await;
    assert!(bench.endpoints().is_empty(), "Kubernetes has the pod");
}

#[tokio::test(start_paused = true)]
async fn a_route_with_too_many_pods_needs_a_selector() {
    let mut bench = Bench::bypassing(Value::Null).await;
    bench.add_pods(2..=100);
    bench.pass(2).await;
    assert_eq!(bench.endpoints().len(), 100);
    bench.add_pods(101..=101);
    bench.pass(2).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    bench.assert_event("needs a selector: without one, a route may have at most 100 ready pods");

    bench.cache.remove_pod("neap", "interceptor");
    bench.pass(2).await;
    assert_eq!(bench.endpoints().len(), 101, "there is no interceptor");
    bench.pod("neap", "interceptor", INTERCEPTOR);
    bench.leave.send_replace(true);
    // No time passes for the controller.
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    assert!(bench.leave.is_closed());
}

#[tokio::test(start_paused = true)]
async fn a_namespace_has_few_writes_in_flight() {
    let mut bench = Bench::bypassing(Value::Null).await;
    let writes = bench.writes();
    bench.add_pods(1..=50);
    for number in 1..=50 {
        bench.api.silence(&format!("{SLICE}.uid-shop-web-{number}"));
    }
    bench.pass(3).await;
    assert_eq!(bench.writes(), writes + 32);
    bench.route("first", false);
    bench.pass(1).await;
    assert_eq!(bench.endpoints()[0], INTERCEPTOR);
}

#[tokio::test(start_paused = true)]
async fn without_interceptors_a_pod_that_can_have_no_slice_is_in_that_of_the_route() {
    // The bypass is off, the slices are unknown, or that of the pod is refused.
    for (is_enabled, is_watched) in [(false, true), (true, false), (true, true)] {
        let left = vec![slice_to("interceptors", INTERCEPTOR)];
        let mut bench = Bench::start_with(is_enabled, left, is_watched);
        bench.api.fail(POD_SLICE, 403);
        bench.service("web-bypass", Value::Null);
        bench.cache.remove_pod("neap", "interceptor");
        bench.pass(5).await;
        assert_eq!(bench.endpoints(), [POD]);
        assert!(bench.slice().unwrap().leads_to_pods);
        bench.pod("neap", "interceptor", INTERCEPTOR);
        bench.pass(1).await;
        assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_keeps_a_pod_in_the_slice_of_the_route_until_it_has_its_own() {
    let mut bench = Bench::start(true, vec![slice_to("pods", POD)]);
    // The write of its own slice neither fails nor has an effect.
    bench
        .api
        .handle(Method::PATCH, POD_SLICE, |_| (200, Vec::new(), json!({})));
    bench.service("web-bypass", Value::Null);
    bench.cache.remove_pod("neap", "interceptor");
    for _ in 0..5 {
        bench.pass(1).await;
        assert_eq!(bench.endpoints(), [POD]);
    }
}

#[tokio::test(start_paused = true)]
async fn while_slices_are_unknown_the_last_pod_stays_until_its_slice_is_deleted() {
    let mut bench = Bench::start_with(true, vec![slice_of_pod("web", POD)], false);
    bench.api.fail(POD_SLICE, 500);
    bench.service("web-bypass", Value::Null);
    bench.pass(20).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR, POD]);
    assert_eq!(bench.in_flight(), 1);

    serve(&bench.api, POD_SLICE);
    let deletions = bench.api.count(POD_SLICE);
    bench.pass(30).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR]);
    assert_eq!(bench.in_flight(), 0);
    assert_eq!(bench.api.count(POD_SLICE), deletions + 1);
}

#[tokio::test(start_paused = true)]
async fn a_throttled_slice_of_a_pod_delays_no_slice_of_a_route() {
    let mut bench = Bench::bypassing(Value::Null).await;
    bench.add_pod("second", "10.0.1.2");
    let path = format!("{SLICE}.uid-shop-second");
    bench.api.handle(Method::PATCH, &path, |_| {
        (429, vec![("retry-after", "30".into())], json!({}))
    });
    bench.pass(1).await;
    assert_eq!(bench.endpoints(), [INTERCEPTOR, POD]);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_without_agents_reports_the_pods_that_requests_reach_directly_as_unread() {
    for (selector, unread_later) in [(json!({"app": "web"}), 10), (Value::Null, 0)] {
        let mut bench = Bench::start(true, Vec::new());
        bench.busy = None;
        bench.add_pods(2..=10);
        bench.service("web-bypass", selector);
        bench.pass(1).await;
        assert_eq!(bench.unread_pods(), 10);
        bench.pass(30).await;
        assert_eq!(bench.unread_pods(), unread_later);
        bench.busy = Some((0.0, 3));
        bench.pass(3).await;
        assert_eq!((bench.in_flight(), bench.unread_pods()), (30, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn the_endpoints_of_a_bypass_can_name_their_pods() {
    let bench = Bench::bypassing(Value::Null).await;
    let name = ObjectKey::new("shop", "web");
    let bypass = Bypass::find(
        &name,
        &bench.cache,
        &bench.slices.borrow(),
        &Interceptors::default(),
        true,
    );
    let (pods, _) = bypass.pods(&bench.cache);
    let slice = crate::slice::Slice::of_pod(&bypass, &pods[0]).unwrap();
    assert_eq!(
        slice.content.endpoints[0].pod,
        Some((name, pods[0].pod.uid.clone()))
    );
    assert!(!slice.is_shown(&bypass), "it has to be written again");
}

#[tokio::test(start_paused = true)]
async fn the_interceptors_hold_requests_until_the_group_is_awake() {
    let mut bench = Bench::bypassing(Value::Null).await;
    for (phase, endpoint) in [(GroupPhase::Waking, INTERCEPTOR), (GroupPhase::Awake, POD)] {
        let route = web(RouteKind::HttpScaledObject);
        let group = GroupStatus {
            held_routes: Vec::from_iter((phase == GroupPhase::Waking).then(|| route.clone())),
            ..GroupStatus::new(route, phase)
        };
        bench
            .cache
            .publish_groups(&Arc::from("shop"), vec![group], HashMap::new());
        bench.pass(20).await;
        assert_eq!(bench.endpoints(), [endpoint]);
    }

    bench.annotated_route("first", json!({"neap.dev/wake-with": "tier=back"}));
    bench.service("web-bypass", json!({"app": "web"}));
    bench.pass(1).await;
    bench.assert_event("do not wait for neap.dev/wake-with");
}

#[tokio::test(start_paused = true)]
async fn a_service_that_an_uninstall_has_led_to_the_pods_keeps_the_last_one() {
    let mut bench = Bench::start(true, Vec::new());
    bench.route("first", false);
    bench.service("web-bypass", json!({"app": "other"}));
    bench.pass(1).await;
    assert_eq!(bench.in_flight(), 0);
    bench.service("web-bypass", json!({"app": "web"}));
    bench.pass(60).await;
    assert_eq!((bench.in_flight(), bench.writes()), (1, 0));
    bench.assert_event("so the last pod stays");
}

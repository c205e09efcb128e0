use std::collections::HashMap;

use neap_triggers::RouteKind;

use super::*;
use crate::requests::{InterceptorWriter, RequestError, RouteReport};

const SECOND: Duration = Duration::from_secs(1);

struct Bench {
    store: Arc<RequestStore>,
    changed: Arc<ChangedTargets>,
}

fn at(seconds: u64) -> BootTime {
    BootTime::from_micros(0) + Duration::from_secs(seconds)
}

fn route(name: &str) -> RouteId {
    RouteId::new(RouteKind::HttpScaledObject, ObjectKey::new("shop", name))
}

fn target() -> ObjectKey {
    ObjectKey::new("shop", "target")
}

impl Bench {
    /// A leader since second 0 with a target that scales by the route `web`.
    fn start() -> Self {
        let changed = Arc::<ChangedTargets>::default();
        let store = Arc::new(RequestStore::new(changed.clone()));
        store.begin_leadership(at(0));
        let rate = RequestMetric::Rate {
            target: 1,
            window: 10 * SECOND,
            granularity: SECOND,
        };
        let requests = Requests {
            route: route("web"),
            metrics: [rate].into(),
        };
        store.set_subscriptions(&target(), &[&requests], at(0));
        Self { store, changed }
    }

    fn connect(&self, pod: &str, process: &str, now: BootTime) -> InterceptorWriter {
        let uid = PodUid::new(pod).unwrap();
        InterceptorWriter::connect(self.store.clone(), uid, pod, process, now).unwrap()
    }

    fn has_changed(&self) -> bool {
        let all = HashMap::from([(target(), SignalSet::ALL)]);
        let changed = self.changed.drain();
        assert!(changed.is_empty() || changed == all);
        !changed.is_empty()
    }
}

fn report(name: &str, in_flight: u32, received: u64) -> (RouteId, RouteReport) {
    let report = RouteReport {
        in_flight,
        held: in_flight,
        received,
    };
    (route(name), report)
}

#[test]
fn requests_are_added_over_all_interceptors() {
    let bench = Bench::start();
    let (a, b) = (
        bench.connect("a", "1", at(0)),
        bench.connect("b", "1", at(0)),
    );
    a.write(true, &[report("web", 3, 100)], at(1)).unwrap();
    b.write(true, &[], at(1)).unwrap();
    assert!(bench.has_changed());
    b.write(false, &[report("web", 0, 3)], at(1)).unwrap();
    assert!(!bench.has_changed(), "the total of an idle route");
    b.write(false, &[report("web", 4, 7), report("other", 9, 9)], at(1))
        .unwrap();
    assert!(bench.has_changed());
    let reading = bench.store.read(&route("web"), at(1));
    assert_eq!(reading.in_flight, 7);
    assert_eq!(reading.incompleteness, None);
    a.write(false, &[], at(2)).unwrap();
    assert!(!bench.has_changed(), "a heartbeat is no change");
    a.write(false, &[report("web", 0, 104)], at(2)).unwrap();
    b.write(true, &[], at(3)).unwrap();
    let reading = bench.store.read(&route("web"), at(5));
    assert_eq!((reading.in_flight, reading.last_request), (0, Some(at(3))));
    // 4 requests of each within the 5 s since the start. The first 100 arrived earlier.
    assert_eq!(reading.rate, Some(8.0 / 5.0));
}

#[test]
fn a_silent_interceptor_keeps_its_requests_until_its_pod_is_gone() {
    let bench = Bench::start();
    let incompleteness = |now| bench.store.read(&route("web"), now).incompleteness;
    assert_eq!(incompleteness(at(1)), Some(Incompleteness::Connecting));
    assert_eq!(incompleteness(at(9)), Some(Incompleteness::NoInterceptor));
    let (a, b) = (
        bench.connect("a", "1", at(9)),
        bench.connect("b", "1", at(9)),
    );
    a.write(true, &[], at(9)).unwrap();
    let silent = |pod: &str| Some(Incompleteness::Silent(pod.to_owned()));
    assert_eq!(
        incompleteness(at(9)),
        silent("b"),
        "it has not reported yet"
    );
    b.write(true, &[report("web", 2, 2)], at(9)).unwrap();
    assert_eq!(incompleteness(at(9)), None);
    assert!(bench.has_changed());

    let pod = |name: &str, is_ready| InterceptorPod {
        uid: PodUid::new(name).unwrap(),
        name: name.to_owned(),
        is_ready,
    };
    let beat = |now| a.write(false, &[], now).unwrap();
    beat(at(20));
    let both = [pod("a", true), pod("b", true), pod("starting", false)];
    bench.store.update_interceptors(Some(&both), at(20));
    assert_eq!(incompleteness(at(20)), silent("b"));
    assert_eq!(bench.store.read(&route("web"), at(20)).in_flight, 2);
    assert!(!bench.has_changed());

    bench.store.update_interceptors(Some(&both[..1]), at(20));
    let reading = bench.store.read(&route("web"), at(20));
    assert_eq!((reading.in_flight, reading.last_request), (0, Some(at(20))));
    assert_eq!(reading.incompleteness, None);
    assert!(bench.has_changed(), "its requests have ended");

    let new = [pod("a", true), pod("c", true)];
    bench.store.update_interceptors(Some(&new), at(20));
    assert_eq!(incompleteness(at(20)), silent("c"), "it has not connected");

    // Without access to the pods, nobody knows whether a silent one still exists.
    bench.store.update_interceptors(None, at(20) + FORGET_AFTER);
    assert_eq!(incompleteness(at(20) + FORGET_AFTER), silent("a"));
    bench.store.update_interceptors(None, at(21) + FORGET_AFTER);
    let after = incompleteness(at(21) + FORGET_AFTER);
    assert_eq!(after, Some(Incompleteness::NoInterceptor));
}

#[test]
fn only_the_latest_stream_of_a_pod_counts() {
    let bench = Bench::start();
    let first = bench.connect("a", "1", at(0));
    first.write(true, &[report("web", 2, 50)], at(1)).unwrap();
    let second = bench.connect("a", "2", at(2));
    let late = first.write(false, &[report("web", 9, 60)], at(2));
    assert_eq!(late, Err(RequestError::Superseded));
    // The process is new, and so are its totals.
    second.write(true, &[report("web", 1, 3)], at(4)).unwrap();
    let reading = bench.store.read(&route("web"), at(4));
    assert_eq!((reading.in_flight, reading.rate), (1, Some(3.0 / 4.0)));
    bench.store.begin_leadership(at(5));
    assert_eq!(bench.store.read(&route("web"), at(6)).rate, Some(0.0));
}

#[test]
fn a_target_without_triggers_on_requests_leaves_nothing_behind() {
    let bench = Bench::start();
    bench.store.set_subscriptions(&target(), &[], at(0));
    let writer = bench.connect("a", "1", at(0));
    writer.write(true, &[report("web", 1, 1)], at(1)).unwrap();
    assert!(!bench.has_changed());
    let state = bench.store.state.lock();
    assert!(state.routes.is_empty() && state.subscriptions.is_empty());
}

#[test]
fn a_cold_start_is_divided_into_its_steps() {
    let (bench, web) = (Bench::start(), route("web"));
    let mut activations = bench.store.subscribe_activations();
    let writer = bench.connect("a", "1", at(0));
    writer.write(true, &[report("web", 1, 1)], at(10)).unwrap();
    writer.write(false, &[report("web", 2, 2)], at(11)).unwrap();
    bench.store.begin_activation(&target(), at(11));
    let observe = |second, node: &str, phase| {
        let pod = neap_cluster::testing::pod("shop", "a").with(|pod| {
            pod.node = neap_units::NodeName::new(node).ok();
            pod.phase = neap_cluster::PodPhase::parse(phase);
        });
        bench.store.observe_pods(&web, &[pod.done()], at(second));
    };
    observe(13, "", "Pending");
    observe(16, "n1", "Pending");
    observe(20, "n1", "Running");
    let end = neap_proto::http::ColdStart {
        listening_age_us: 7_000_000,
        first_byte_age_us: 1_000_000,
    };
    bench.store.finish_activation(&web, &end, at(32));
    let expected = [
        ("decided", 1),
        ("created", 2),
        ("scheduled", 3),
        ("started", 4),
        ("listening", 5),
        ("first_byte", 6),
    ];
    assert_eq!(
        activations.try_recv().unwrap().steps,
        expected.map(|(step, seconds)| (step, seconds * SECOND))
    );
    bench.store.finish_activation(&web, &end, at(33));
    assert!(activations.is_empty(), "only the first interceptor counts");
}

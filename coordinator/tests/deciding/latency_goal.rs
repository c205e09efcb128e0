//! Tests that `neap.dev/max-latency` and the requests reach the engine. Its own tests cover the rule.

use std::sync::Arc;
use std::time::Duration;

use neap_engine::{LatencyExplanation, LatencySource, LatencyStatus};
use neap_proto::node::{Scrape, ScrapeDirective, ScrapedSeries, Scrapes};
use neap_signals::requests::{
    BackendId, InterceptorWriter, LatencyReport, RequestCounts, RouteReport,
};
use neap_triggers::{RouteId, RouteKind};
use neap_units::clock::{BootClock, Clock};
use neap_units::{NodeName, ObjectKey, PodUid};
use serde_json::{Value, from_value, json};

use crate::hpa_cluster::{BOTH, adopted, hpa};
use crate::test_coordinator::{NODE, NS, TestCoordinator, key, pod, wall};

const GOAL: &str = "neap.dev/max-latency";

fn apply_route(coordinator: &TestCoordinator, annotations: Value) {
    let route = json!({
        "metadata": {"name": "web", "namespace": NS, "uid": "route", "annotations": annotations},
        "spec": {
            "target": {"service": "web", "port": 80},
            "rules": [{"hosts": ["example.com"]}],
            "scalingMetric": {"concurrency": {"targetValue": 5}},
        },
    });
    coordinator
        .cache
        .apply_interceptor_route(from_value(route).unwrap());
}

fn apply_object(coordinator: &TestCoordinator, annotations: Value) {
    let trigger = json!({"type": "external-push", "metadata": {"interceptorRoute": "web"}});
    let spec = json!({"minReplicaCount": 2, "maxReplicaCount": 2, "triggers": [trigger]});
    coordinator.apply("web", spec, json!({"annotations": annotations}));
}

/// Starts with a ScaledObject on a route whose goal is 300 ms.
async fn start() -> TestCoordinator {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 2);
    apply_route(&coordinator, json!({GOAL: "300ms"}));
    apply_object(&coordinator, json!({}));
    await_goal(&coordinator, &key("web"), Some(300)).await;
    coordinator
}

fn explained(coordinator: &TestCoordinator, key: &ObjectKey) -> Option<Box<LatencyExplanation>> {
    let latest = coordinator.http_state.decision_log.latest();
    latest
        .get(key)?
        .evaluation
        .as_ref()?
        .explanation
        .latency
        .clone()
}

async fn await_goal(coordinator: &TestCoordinator, key: &ObjectKey, millis: Option<u128>) {
    let goal = || explained(coordinator, key).map(|goal| goal.max_latency.as_millis());
    coordinator.until("the goal", || goal() == millis).await;
}

fn goal_of_interceptors(coordinator: &TestCoordinator) -> Option<u128> {
    let goals = coordinator.store.requests().watch_latency_goals();
    goals.borrow().get(&key("web")).map(Duration::as_millis)
}

fn roll_out(coordinator: &TestCoordinator, revision: &str) {
    for n in 0..4 {
        let mut pod = pod("web", n);
        pod.labels = [("app", "web"), ("pod-template-hash", revision)]
            .into_iter()
            .collect();
        pod.ips = [[10, 0, 0, 7].into()].into();
        coordinator.cache.apply_pod(Arc::new(pod));
    }
}

/// An interceptor whose requests keep four pods at their written target.
struct Traffic<'a> {
    coordinator: &'a TestCoordinator,
    interceptor: InterceptorWriter,
    received: u64,
    /// Of 1,000 requests.
    late: u64,
}

impl<'a> Traffic<'a> {
    async fn start(coordinator: &'a TestCoordinator, of_route: Value) -> Self {
        coordinator.scaler.set("web", 4, 1);
        roll_out(coordinator, "first");
        apply_route(coordinator, of_route);
        let trigger = json!({"type": "external-push", "metadata": {"interceptorRoute": "web"}});
        coordinator.scaled_object("web", json!({"minReplicaCount": 1, "triggers": [trigger]}));
        await_goal(coordinator, &key("web"), Some(300)).await;
        let (store, now) = (
            coordinator.store.requests().clone(),
            coordinator.clock.boottime(),
        );
        let uid = PodUid::new("interceptor").unwrap();
        Self {
            coordinator,
            interceptor: InterceptorWriter::connect(store, uid, "interceptor", "1", 1, now)
                .unwrap(),
            received: 0,
            late: 0,
        }
    }

    /// Serves 1,000 requests in two seconds.
    async fn step(&mut self) -> LatencyExplanation {
        self.coordinator.advance(Duration::from_secs(2));
        self.received += 1_000;
        let report = RouteReport {
            in_flight: 20,
            held: 0,
            received: self.received,
            idle_since: None,
            latencies: Some(LatencyReport {
                max_latency: Duration::from_millis(300),
                counts: RequestCounts {
                    finished: 1_000,
                    late: self.late,
                },
                ..LatencyReport::default()
            }),
        };
        let route = BackendId::Route(RouteId::new(RouteKind::InterceptorRoute, key("web")));
        let now = self.coordinator.clock.boottime();
        self.interceptor
            .write(true, &[(route, report)], now)
            .unwrap();
        self.coordinator.evaluate("web").await;
        *explained(self.coordinator, &key("web")).unwrap()
    }

    /// Takes steps for up to half an hour, so that the pace of the rule does not matter.
    async fn until(
        &mut self,
        mut holds: impl FnMut(&LatencyExplanation) -> bool,
    ) -> LatencyExplanation {
        for _ in 0..900 {
            let goal = self.step().await;
            if holds(&goal) {
                return goal;
            }
        }
        panic!("{:?}", explained(self.coordinator, &key("web")));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_has_its_own_goal_or_that_of_its_route() {
    let coordinator = start().await;
    let has_condition = || {
        Some(
            coordinator
                .status_writer
                .status("web")?
                .to_string()
                .contains("LatencyGoal"),
        )
    };
    coordinator
        .until("the condition", || has_condition() == Some(true))
        .await;
    let expect = async |millis| {
        await_goal(&coordinator, &key("web"), millis).await;
        assert_eq!(goal_of_interceptors(&coordinator), millis);
    };
    apply_route(&coordinator, json!({GOAL: "200ms"}));
    expect(Some(200)).await;
    apply_object(&coordinator, json!({GOAL: "1s"}));
    expect(Some(1_000)).await;
    apply_object(&coordinator, json!({}));
    expect(Some(200)).await;
    apply_route(&coordinator, json!({}));
    expect(None).await;
    coordinator
        .until("no condition", || has_condition() == Some(false))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_late_share_is_that_which_the_interceptors_report() {
    let coordinator = TestCoordinator::start().await;
    let mut traffic = Traffic::start(&coordinator, json!({GOAL: "300ms"})).await;
    traffic.late = 2;
    let goal = traffic
        .until(|goal| goal.status == LatencyStatus::Met)
        .await;
    assert_eq!(goal.source, Some(LatencySource::Interceptors));
    assert!((goal.late_share.unwrap() - 0.002).abs() < 2e-4, "{goal:?}");
    let met = coordinator
        .status_writer
        .condition("web", "LatencyGoal", "True");
    assert_eq!(coordinator.advance_until(met).await.0, "GoalMet");

    apply_object(&coordinator, json!({GOAL: "soon"}));
    let status = &coordinator.status_writer;
    coordinator
        .advance_until(status.condition_containing("web", "LatencyGoal", "not ready"))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_goal_of_an_object_that_does_not_scale_is_withdrawn_from_its_route() {
    let coordinator = start().await;
    let expect = async |millis| {
        coordinator
            .until("the route's goal", || {
                goal_of_interceptors(&coordinator) == millis
            })
            .await;
    };
    apply_object(&coordinator, json!({"autoscaling.keda.sh/paused": "true"}));
    expect(None).await;
    apply_object(&coordinator, json!({}));
    expect(Some(300)).await;
    coordinator.apply_hpa(&hpa("web", &[]));
    expect(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_are_read_only_while_the_interceptors_do_not_count() {
    let coordinator = start().await;
    let mut pod = pod("web", 0);
    pod.ips = [[10, 0, 0, 7].into()].into();
    coordinator.cache.apply_pod(Arc::new(pod));
    let agent = coordinator
        .store
        .scrapes()
        .connect(&NodeName::new(NODE).unwrap(), true);
    let is_read = || !agent.directives().is_empty();
    for (annotations, reads_pods) in [
        (
            json!({GOAL: "300ms", "neap.dev/bypass-when-warm": "true"}),
            true,
        ),
        (json!({GOAL: "300ms"}), false),
        (
            json!({GOAL: "300ms", "neap.dev/latency-metric": "work_seconds"}),
            true,
        ),
    ] {
        apply_route(&coordinator, annotations);
        let has_source = || {
            is_read() == reads_pods && goal_of_interceptors(&coordinator).is_none() == reads_pods
        };
        coordinator.until("the source", has_source).await;
    }
    // An invalid object is not evaluated.
    apply_object(&coordinator, json!({GOAL: "soon"}));
    coordinator.until("no scrapes", || !is_read()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_hpa_has_its_goal_while_it_is_adopted() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 2);
    let plain = hpa("web", &[]);
    for (mut hpa, written, millis) in [
        (adopted(plain.clone(), BOTH), "300ms", Some(300)),
        (adopted(plain.clone(), BOTH), "1s", Some(1_000)),
        (plain, "1s", None),
    ] {
        hpa["metadata"]["annotations"][GOAL] = json!(written);
        coordinator.apply_hpa(&hpa);
        await_goal(&coordinator, &ObjectKey::of_hpa(NS, "web"), millis).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_continues_with_the_learnt_target() {
    let first = TestCoordinator::start().await;
    let learnt = {
        let mut traffic = Traffic::start(&first, json!({GOAL: "300ms"})).await;
        let learnt = traffic.until(|goal| goal.factor > 1.02).await.factor;
        // By the next rise, this one has been committed.
        traffic.until(|goal| goal.factor > learnt).await;
        learnt
    };
    let seconds = first.clock.wall().as_second() + 1 - wall(0).as_second();

    // As after a failover, it has only the log, and another boot clock.
    let next = TestCoordinator::start_at(first.stop().await, 20, seconds).await;
    let mut traffic = Traffic::start(&next, json!({GOAL: "300ms"})).await;
    let resumed = traffic.step().await;
    assert!(resumed.factor >= learnt, "{learnt}: {resumed:?}");
    traffic.until(|goal| goal.factor > resumed.factor).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollout_lowers_a_raised_target_until_it_is_proven_again() {
    let coordinator = TestCoordinator::start().await;
    let mut traffic = Traffic::start(&coordinator, json!({GOAL: "300ms"})).await;
    let learnt = traffic.until(|goal| goal.factor > 1.08).await.factor;
    roll_out(&coordinator, "second");
    // No request is late, so nothing else lowers it.
    let doubted = traffic.until(|goal| goal.factor < learnt).await.factor;
    traffic.until(|goal| goal.factor > doubted).await;
}

/// Answers for a pod that finishes a request in each millisecond. One in 200 takes more than 250 ms.
fn histogram(directive: ScrapeDirective, millis: u64) -> Scrape {
    let buckets = [("+Inf", millis), ("0.25", millis - millis / 200)];
    let (series, values) = buckets
        .into_iter()
        .map(|(bound, count)| {
            let value = |label: &String| String::from(if label == "le" { bound } else { "" });
            let series = ScrapedSeries {
                labels: directive.labels.iter().map(value).collect(),
                ..ScrapedSeries::default()
            };
            (series, count as f64)
        })
        .unzip();
    Scrape {
        pod_uid: directive.pod_uid,
        id: directive.id,
        boottime_ms: millis,
        series,
        values,
        ..Scrape::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_late_share_is_that_of_the_histogram_of_the_pods() {
    let coordinator = TestCoordinator::start().await;
    let annotations = json!({GOAL: "300ms", "neap.dev/latency-metric": "work_seconds"});
    let mut traffic = Traffic::start(&coordinator, annotations).await;
    let mut agent = coordinator
        .store
        .scrapes()
        .connect(&NodeName::new(NODE).unwrap(), true);
    let scrape_until_met = |goal: &LatencyExplanation| {
        let now = coordinator.clock.boottime();
        let micros = now.as_micros().unsigned_abs();
        let directives = agent.directives().into_iter();
        let message = Scrapes {
            boottime_ns: micros * 1_000,
            scrapes: directives
                .map(|one| histogram(one, micros / 1_000))
                .collect(),
        };
        agent.write(message, now);
        goal.status == LatencyStatus::Met
    };
    let goal = traffic.until(scrape_until_met).await;
    assert!((goal.late_share.unwrap() - 0.005).abs() < 1e-3, "{goal:?}");
    let source = LatencySource::Histogram {
        metric: "work_seconds".into(),
        bucket: Some(Duration::from_millis(250)),
    };
    assert_eq!(goal.source, Some(source));
}

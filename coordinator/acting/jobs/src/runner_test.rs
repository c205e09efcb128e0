use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures::future::BoxFuture;
use http::Method;
use neap_cluster::CapacityObjects;
use neap_cluster::{ClusterCache, KedaPresence};
use neap_control::ApiClient;
use neap_control::testing::FakeLease;
use neap_fakes::{ApiServer, status};
use neap_kube_access::{KubeReader, WatchedScaledJob};
use neap_poller::{AuthContext, PollEvent, PollLimits, Poller};
use neap_triggers::driver::{TriggerType, reading};
use neap_triggers::{
    BuiltTrigger, OnChange, PollCall, PollError, PollFuture, PolledTrigger, PushSource, QueryKey,
    Source, TriggerConfig, TriggerContext,
};
use neap_units::ObjectKey;
use neap_units::clock::{BootTime, ManualClock};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::JobContext;
use crate::runner::Runner;

mod events;
mod explanations;
mod faults;
mod groups;
mod pod_metrics;
mod rows;
mod sharing;

const JOBS: &str = "/apis/batch/v1/namespaces/shop/jobs";
const PODS: &str = "/api/v1/namespaces/shop/pods";
const OBJECT: &str = "/apis/keda.sh/v1alpha1/namespaces/shop/scaledjobs/work";

/// A ScaledJob whose queue has three messages, on a fake API server.
struct Test {
    server: ApiServer,
    context: Arc<JobContext>,
    catalog: Arc<rows::FakeCatalog>,
    clock: Arc<ManualClock>,
    lease: FakeLease,
    /// The event source of the trigger type `pushing`.
    queue: PushingQueue,
    /// Number of panics of the trigger types.
    panics: Arc<AtomicU32>,
    /// What the poller reports to ScaledObjects.
    poll_events: mpsc::Receiver<PollEvent>,
    object: Value,
    jobs: Arc<Mutex<Vec<Value>>>,
}

fn list(items: impl Into<Value>) -> Value {
    json!({"metadata": {}, "items": items.into()})
}

/// Like an external scaler, it has a value only after it was polled and built again.
#[derive(Debug)]
struct LateTrigger {
    is_defined: bool,
}

impl PolledTrigger for LateTrigger {
    fn poll(&self, _: PollCall) -> PollFuture<'_> {
        let value = self.is_defined.then(|| reading(2.0, 0.0));
        Box::pin(async { value.ok_or(PollError::invalid("late", "its metrics have changed")) })
    }

    fn query_key(&self) -> QueryKey {
        QueryKey(0)
    }

    fn needs_rebuild(&self) -> bool {
        !self.is_defined
    }
}

/// Its value is the number of its polls.
#[derive(Debug, Default)]
struct CountingTrigger(AtomicU32);

impl PolledTrigger for CountingTrigger {
    fn poll(&self, _: PollCall) -> PollFuture<'_> {
        let polls = self.0.fetch_add(1, Relaxed) + 1;
        Box::pin(async move { Ok(reading(polls.into(), 0.0)) })
    }

    fn query_key(&self) -> QueryKey {
        QueryKey(2)
    }
}

/// A queue that reports each change of its length. It refuses streams if that is negative, and panics if it is NaN.
#[derive(Clone, Debug, Default)]
struct PushingQueue(watch::Sender<f64>);

impl PolledTrigger for PushingQueue {
    fn poll(&self, _: PollCall) -> PollFuture<'_> {
        Box::pin(async { Ok(reading(*self.0.borrow(), 0.0)) })
    }

    fn query_key(&self) -> QueryKey {
        QueryKey(1)
    }

    fn push_source(&self) -> Option<Arc<dyn PushSource>> {
        Some(Arc::new(self.clone()))
    }
}

impl PushSource for PushingQueue {
    fn watch<'a>(&'a self, on_change: OnChange<'a>) -> BoxFuture<'a, Result<(), PollError>> {
        Box::pin(async move {
            let mut length = self.0.subscribe();
            assert!(!length.borrow().is_nan(), "no such frame");
            while *length.borrow() >= 0.0 && length.changed().await.is_ok() {
                on_change();
            }
            Err(PollError::invalid("queue", "streams are forbidden"))
        })
    }
}

/// Builds a trigger that takes its metadata and its metric from `cron`.
fn trigger_with(config: &TriggerConfig, source: impl PolledTrigger + 'static) -> BuiltTrigger {
    let cron = TriggerConfig {
        trigger_type: "cron".into(),
        ..config.clone()
    };
    let mut trigger = neap_triggers::build(&cron).unwrap();
    trigger.source = Source::Polled(Arc::new(source));
    trigger
}

/// A driver with a bug in its poll.
#[derive(Debug)]
struct PanickingTrigger(Arc<AtomicU32>);

impl PolledTrigger for PanickingTrigger {
    fn poll(&self, _: PollCall) -> PollFuture<'_> {
        self.0.fetch_add(1, Relaxed);
        Box::pin(async { panic!("no such column") })
    }

    fn query_key(&self) -> QueryKey {
        QueryKey(3)
    }
}

fn trigger_types(queue: PushingQueue, panics: Arc<AtomicU32>) -> [TriggerType; 5] {
    let of_polls = panics.clone();
    let was_built = Mutex::new(false);
    [
        TriggerType::new("late", move |config| {
            let is_defined = std::mem::replace(&mut *was_built.lock(), true);
            Ok(trigger_with(config, LateTrigger { is_defined }))
        }),
        TriggerType::new("panicking-builder", move |_| {
            panics.fetch_add(1, Relaxed);
            panic!("no such column")
        }),
        TriggerType::new("panicking-poll", move |config| {
            Ok(trigger_with(config, PanickingTrigger(of_polls.clone())))
        }),
        TriggerType::new("counting", |config| {
            Ok(trigger_with(config, CountingTrigger::default()))
        }),
        TriggerType::new("pushing", move |config| {
            Ok(trigger_with(config, queue.clone()))
        }),
    ]
}

/// Lets all tasks run until they wait. Tokio's time has to be paused.
async fn is_pending(future: impl Future) -> bool {
    let timeout = Duration::from_millis(1);
    tokio::time::timeout(timeout, future).await.is_err()
}

impl Test {
    fn new(mut spec: Value) -> Self {
        let (server, client) = ApiServer::new();
        let clock = Arc::new(ManualClock::new(
            BootTime::default(),
            "2026-01-01T08:00:00Z".parse().unwrap(),
        ));
        let cache = Arc::new(ClusterCache::new());
        cache.set_keda_presence(KedaPresence::Absent);
        let (queue, panics) = (PushingQueue::default(), Arc::<AtomicU32>::default());
        let catalog = Arc::<rows::FakeCatalog>::default();
        let (poller, poll_events) =
            Poller::new(clock.clone(), Arc::default(), PollLimits::default());
        let lease = FakeLease::default();
        let context = Arc::new(JobContext {
            control: lease.control(clock.clone()),
            rows: crate::JobRows::new(catalog.clone()),
            api: ApiClient::new(client.clone(), clock.clone(), "neap-0", lease.lease()),
            auth: AuthContext {
                cache,
                secrets: Arc::new(KubeReader::new(client.clone())),
                stores: Arc::default(),
                values: Arc::default(),
                cluster_namespaces: [].into(),
            },
            triggers: TriggerContext::new(trigger_types(queue.clone(), panics.clone())),
            poller: poller.clone(),
            signals: neap_signals::SignalStore::new(Default::default()),
            capacity: Arc::new(CapacityObjects::new(0)),
            polling: Default::default(),
            metrics: Arc::default(),
            clock: clock.clone(),
        });
        let api = ApiClient::new(client, clock.clone(), "neap-0", lease.lease());
        tokio::spawn(context.control.clone().send_events(Arc::new(api)));
        poller.set_polling(true);
        tokio::spawn(poller.run(context.auth.secrets.clone(), Default::default()));
        spec["jobTargetRef"]["template"] = json!({"spec": {"containers": [{"name": "work"}]}});
        spec["triggers"] = json!([{"type": "cron", "metadata": {
            "timezone": "UTC", "start": "0 6 * * *", "end": "0 12 * * *", "desiredReplicas": "3",
        }}]);
        let object = json!({"metadata": {"namespace": "shop", "name": "work", "uid": "1", "generation": 2}, "spec": spec});
        let jobs = Arc::<Mutex<Vec<Value>>>::default();
        let listed = jobs.clone();
        server.handle(Method::GET, JOBS, move |_| {
            (200, vec![], list(listed.lock().clone()))
        });
        server.handle(Method::PATCH, OBJECT, |_| (200, vec![], json!({})));
        server.get(PODS, list(json!([])));
        let test = Self {
            server,
            context,
            catalog,
            clock,
            lease,
            queue,
            panics,
            poll_events,
            object,
            jobs,
        };
        test.answer_creations_with(201);
        test
    }

    /// Stores new Jobs, whatever the answer is.
    fn answer_creations_with(&self, code: u16) {
        let jobs = self.jobs.clone();
        self.server.handle(Method::POST, JOBS, move |sent| {
            let mut jobs = jobs.lock();
            if jobs
                .iter()
                .any(|job| job["metadata"]["name"] == sent.body["metadata"]["name"])
            {
                return (409, vec![], status(409, "AlreadyExists", "already exists"));
            }
            jobs.push(sent.body.clone());
            (code, vec![], json!({}))
        });
    }

    /// Returns the task of a new leader, and what sends it changes of the ScaledJob.
    fn runner(&self) -> (Runner, watch::Sender<Arc<WatchedScaledJob>>) {
        let object = serde_json::from_value(self.object.clone()).unwrap();
        let (sender, object) = watch::channel(Arc::new(WatchedScaledJob {
            object,
            error: None,
        }));
        let runner = Runner::new(
            self.context.clone(),
            Arc::new(Semaphore::new(1)),
            ObjectKey::new("shop", "work"),
            object,
        );
        (runner, sender)
    }

    /// Waits as the controller does between two steps.
    async fn wait(&self, runner: &mut Runner, wakeup: BootTime) {
        tokio::select! {
            () = self.context.clock.sleep_until(wakeup) => {}
            () = runner.wait_for_push() => {}
        }
    }

    /// Runs one round as a new leader. Returns the number of Jobs afterwards.
    async fn round(&self) -> usize {
        let (mut runner, _sender) = self.runner();
        Box::pin(runner.step()).await;
        self.context.control.flush_events(&self.context.api).await;
        self.jobs.lock().len()
    }

    fn condition(&self, kind: &str) -> Value {
        let patch = self.server.last(&format!("{OBJECT}/status")).body;
        let mut conditions = patch["status"]["conditions"].as_array().unwrap().iter();
        conditions
            .find(|condition| condition["type"] == kind)
            .unwrap()
            .clone()
    }

    fn name(&self, index: usize) -> String {
        self.jobs.lock()[index]["metadata"]["name"]
            .as_str()
            .unwrap()
            .into()
    }

    fn deleted(&self) -> Vec<String> {
        let requests = self.server.all(&Method::DELETE).into_iter();
        requests
            .map(|sent| sent.path.rsplit('/').next().unwrap().into())
            .collect()
    }
}

#[tokio::test]
async fn jobs_are_created_once_and_look_like_those_of_keda() {
    let mut test = Test::new(json!({}));
    test.object["metadata"]["labels"] = json!({"team": "a", "private": "b"});
    test.object["metadata"]["annotations"] =
        json!({"scaledjob.keda.sh/job-excluded-labels": "private"});
    assert_eq!([test.round().await, test.round().await], [3, 3]);
    let job = test.jobs.lock()[0].clone();
    assert_eq!(job["metadata"]["labels"]["team"], "a");
    assert_eq!(job["metadata"]["labels"]["private"], Value::Null);
    assert_eq!(job["metadata"]["ownerReferences"][0]["controller"], true);
    assert_eq!(
        job["spec"]["template"]["spec"]["restartPolicy"],
        "OnFailure"
    );
    assert_eq!(test.condition("Ready")["reason"], "ScaledJobReady");
    assert_eq!(test.condition("Active")["status"], "True");
}

#[tokio::test]
async fn a_lost_answer_creates_no_job_twice() {
    let test = Test::new(json!({}));
    test.answer_creations_with(504);
    assert_eq!(test.round().await, 1);
    assert_eq!(test.condition("Ready")["reason"], "KEDAJobCreateFailed");
    test.answer_creations_with(201);
    assert_eq!(test.round().await, 3);
}

#[tokio::test]
async fn a_failed_list_counts_for_the_alert_until_one_succeeds() {
    let test = Test::new(json!({"pollingInterval": 10}));
    let (mut runner, _sender) = test.runner();
    for (code, expected) in [(403, 1), (403, 1), (200, 0)] {
        test.server
            .handle(Method::GET, JOBS, move |_| (code, vec![], list(json!([]))));
        Box::pin(runner.step()).await;
        assert_eq!(test.context.metrics.scaled_jobs_blocked.get(), expected);
        test.clock.advance(Duration::from_secs(10));
    }
}

#[tokio::test]
async fn creations_that_keep_failing_count_for_the_alert() {
    let test = Test::new(json!({"pollingInterval": 10}));
    let (mut runner, _sender) = test.runner();
    for (code, rounds, expected) in [(403, 4, 0), (403, 2, 2), (201, 1, 2), (403, 4, 2)] {
        test.answer_creations_with(code);
        for _ in 0..rounds {
            Box::pin(runner.step()).await;
            test.jobs.lock().clear();
            test.clock.advance(Duration::from_secs(10));
        }
        assert_eq!(test.context.metrics.scale_writes_failing.get(), expected);
        let blocked = test.context.metrics.scaled_jobs_blocked.get();
        assert_eq!(blocked, i64::from(code == 403));
    }
    drop(runner);
    assert_eq!(test.context.metrics.scaled_jobs_blocked.get(), 0);
}

#[tokio::test]
async fn a_leader_whose_list_misses_the_jobs_of_another_creates_none() {
    let test = Test::new(json!({}));
    test.server.get(JOBS, list(json!([])));
    assert_eq!([test.round().await, test.round().await], [3, 3]);
}

#[tokio::test]
async fn numbers_continue_after_all_jobs_are_gone() {
    let mut test = Test::new(json!({}));
    test.round().await;
    test.object["metadata"]["annotations"] =
        test.server.last(OBJECT).body["metadata"]["annotations"].take();
    test.jobs.lock().clear();
    test.round().await;
    assert!(test.name(0).ends_with("-4"), "{}", test.name(0));
}

#[tokio::test]
async fn a_failed_list_a_pause_and_keda_each_block_creation() {
    let test = Test::new(json!({}));
    test.server
        .handle(Method::GET, JOBS, |_| (500, vec![], json!({})));
    assert_eq!(test.round().await, 0);
    assert_eq!(test.condition("Ready")["reason"], "JobListFailed");

    let mut test = Test::new(json!({}));
    test.object["metadata"]["annotations"] = json!({"autoscaling.keda.sh/paused": "true"});
    assert_eq!(test.round().await, 0);
    assert_eq!(test.condition("Paused")["status"], "True");
    assert_eq!(test.condition("Ready")["status"], "True");

    let test = Test::new(json!({}));
    test.context
        .auth
        .cache
        .set_keda_presence(KedaPresence::Running {
            namespace: "keda".into(),
        });
    assert_eq!(test.round().await, 0);
}

#[tokio::test]
async fn pending_jobs_get_no_duplicates() {
    for strategy in ["accurate", "custom"] {
        let strategy = json!({"strategy": strategy, "customScalingRunningJobPercentage": "0", "pendingPodConditions": ["Ready"]});
        let test = Test::new(json!({"scalingStrategy": strategy}));
        assert_eq!([test.round().await, test.round().await], [3, 3]);
        let pod = |job, ready| {
            json!({
                "metadata": {"labels": {"job-name": test.name(job)}},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
            })
        };
        test.server
            .get(PODS, list([pod(0, "True"), pod(1, "False")]));
        assert_eq!(test.round().await, 4);
    }
}

#[tokio::test]
async fn the_first_round_has_the_events_of_keda() {
    let test = Test::new(json!({}));
    test.round().await;
    let sent = test.server.all(&Method::POST);
    for (reason, start) in [
        ("KEDAScalersStarted", "Scaler cron is built"),
        ("KEDAScalersStarted", "Started scalers watch"),
        ("ScaledJobReady", "ScaledJob is ready for scaling"),
    ] {
        let mut events = sent.iter().filter(|sent| sent.body["reason"] == reason);
        assert!(
            events.any(|sent| sent.body["note"].as_str().unwrap().starts_with(start)),
            "{start}"
        );
    }
}

#[tokio::test]
async fn an_invalid_trigger_does_not_stop_the_others() {
    let mut test = Test::new(json!({}));
    let triggers = test.object["spec"]["triggers"].as_array_mut().unwrap();
    triggers.push(json!({"type": "cpu", "metricType": "Utilization", "metadata": {}}));
    assert_eq!(test.round().await, 3);
    let expected = "Some triggers defined in ScaledJob are not working correctly: spec.triggers[1]: metricType: \"Utilization\" is not allowed: the triggers of a ScaledJob have none";
    assert_eq!(test.condition("Ready")["message"], expected);
}

#[tokio::test]
async fn only_an_immediate_rollout_deletes_jobs_and_only_older_ones() {
    for (strategy, generation, deleted) in
        [("immediate", 3, 3), ("gradual", 3, 0), ("immediate", 1, 0)]
    {
        let mut test = Test::new(json!({"rollout": {"strategy": strategy}}));
        test.round().await;
        test.object["metadata"]["generation"] = json!(generation);
        assert_eq!(
            (test.round().await, test.deleted().len()),
            (3 + deleted, deleted)
        );
    }
}

#[tokio::test]
async fn the_history_keeps_the_jobs_that_ended_last() {
    let test = Test::new(json!({"successfulJobsHistoryLimit": 1}));
    test.round().await;
    for (job, (kind, hour)) in
        test.jobs
            .lock()
            .iter_mut()
            .zip([("Complete", 7), ("Complete", 6), ("Failed", 5)])
    {
        let ended = format!("2026-01-01T0{hour}:00:00Z");
        job["status"]["conditions"] =
            json!([{"type": kind, "status": "True", "lastTransitionTime": ended}]);
    }
    test.round().await;
    assert_eq!(test.deleted(), [test.name(1)]);
}

#[tokio::test]
async fn a_group_starts_once_its_request_has_an_outcome() {
    for (condition, created, reason) in [
        (Some("Accepted"), "07:50", None),
        (Some("Accepted"), "07:40", Some("TimedOut")),
        (Some("Provisioned"), "08:00", Some("Provisioned")),
        (Some("Failed"), "08:00", Some("Failed")),
        (None, "07:58", Some("NotSupported")),
    ] {
        let test = Test::new(json!({"maxReplicaCount": 1, "jobTargetRef": {"parallelism": 4}}));
        let policy = json!({"metadata": {"namespace": "shop", "name": "all"}, "spec": {}});
        test.context
            .capacity
            .apply_policy(serde_json::from_value(policy).unwrap());
        test.round().await;
        assert_eq!(test.jobs.lock()[0]["spec"]["suspend"], true);

        let job = format!("{JOBS}/{}", test.name(0));
        let request = format!(
            "/apis/autoscaling.x-k8s.io/v1/namespaces/shop/provisioningrequests/{}",
            test.name(0)
        );
        let conditions = condition.map(|kind| json!({"type": kind, "status": "True"}));
        let created = format!("2026-01-01T{created}:00Z");
        test.server.get(&request, json!({"metadata": {"creationTimestamp": created}, "status": {"conditions": conditions.as_slice()}}));
        test.server
            .handle(Method::PATCH, &job, |_| (200, vec![], json!({})));
        let before = test.server.count(&job);
        test.round().await;
        assert_eq!(
            test.server.count(&job) - before,
            usize::from(reason.is_some())
        );
        if let Some(reason) = reason {
            assert_eq!(test.condition("Provisioned")["reason"], reason);
            let spec = &test.server.last(&job).body["spec"];
            assert_eq!(spec["suspend"], false);
            assert_eq!(spec["template"].is_object(), reason == "Provisioned");
        }
    }
}

#[tokio::test]
async fn a_trigger_whose_metrics_have_changed_counts_in_the_same_round() {
    let mut test = Test::new(json!({}));
    test.object["spec"]["triggers"][0]["type"] = json!("late");
    assert_eq!(test.round().await, 2);
    assert_eq!(test.condition("Ready")["status"], "True");
}

#[tokio::test(start_paused = true)]
async fn a_reported_change_starts_a_round_unless_that_could_duplicate_a_job() {
    for (strategy, expected) in [("default", [1, 2]), ("accurate", [1, 1])] {
        let mut test = Test::new(json!({"scalingStrategy": {"strategy": strategy}}));
        test.object["spec"]["triggers"][0]["type"] = json!("pushing");
        let (mut runner, _sender) = test.runner();
        let mut wakeup = Box::pin(runner.step()).await;
        assert!(is_pending(test.wait(&mut runner, wakeup)).await);
        for (length, jobs) in [1.0, 2.0].into_iter().zip(expected) {
            test.queue.0.send_replace(length);
            assert!(
                is_pending(test.wait(&mut runner, wakeup)).await,
                "it is too early"
            );
            test.clock.advance(Duration::from_secs(1));
            if !is_pending(test.wait(&mut runner, wakeup)).await {
                wakeup = Box::pin(runner.step()).await;
            }
            assert_eq!(test.jobs.lock().len(), jobs, "{strategy}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_outlives_rebuilt_triggers_and_ends_with_a_pause() {
    let mut test = Test::new(json!({}));
    test.object["spec"]["triggers"][0]["type"] = json!("pushing");
    let (mut runner, sender) = test.runner();
    for (paused, streams) in [("false", 1), ("false", 1), ("true", 0)] {
        test.object["metadata"]["annotations"] = json!({"autoscaling.keda.sh/paused": paused});
        sender.send_replace(test.runner().1.borrow().clone());
        let wakeup = Box::pin(runner.step()).await;
        assert!(is_pending(test.wait(&mut runner, wakeup)).await);
        assert_eq!(test.queue.0.receiver_count(), streams);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_fails_gets_an_event() {
    let mut test = Test::new(json!({}));
    test.object["spec"]["triggers"][0]["type"] = json!("pushing");
    test.queue.0.send_replace(-1.0);
    let _controller = faults::Controller::start(&test).await;
    let mut sent = test.server.all(&Method::POST).into_iter();
    let event = sent.find(|sent| sent.body["reason"] == "PushFailed");
    assert_eq!(event.unwrap().body["regarding"]["kind"], "ScaledJob");
}

#[tokio::test]
async fn a_query_keeps_its_state_when_the_credentials_are_read_again() {
    let mut test = Test::new(json!({}));
    test.object["spec"]["triggers"][0]["type"] = json!("counting");
    let (mut runner, _sender) = test.runner();
    for jobs in 1..=3 {
        Box::pin(runner.step()).await;
        assert_eq!(test.jobs.lock().len(), jobs);
        test.clock.advance(Duration::from_secs(60));
    }
}

//! Late leases, new leaders and panics.

use neap_control::testing::Role;
use neap_kube_access::ScaledJobs;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::controller::JobController;

/// The controller, with a lease that the test grants.
pub(super) struct Controller {
    lease: FakeLease,
    objects: watch::Sender<ScaledJobs>,
    _running: AbortOnDropHandle<()>,
}

impl Controller {
    pub(super) async fn start(test: &Test) -> Self {
        let lease = test.lease.clone();
        let (objects, watched) = watch::channel(ScaledJobs::new());
        let context = test.context.clone();
        let running = tokio::spawn(async move {
            context
                .control
                .run(&JobController::new(context.clone(), watched))
                .await
        });
        let controller = Self {
            lease,
            objects,
            _running: AbortOnDropHandle::new(running),
        };
        controller.apply(&test.object);
        controller.set_lease(Role::Leader(1)).await;
        controller
    }

    pub(super) fn apply(&self, object: &Value) {
        let key = ObjectKey::new("shop", object["metadata"]["name"].as_str().unwrap());
        let watched = Arc::new(WatchedScaledJob {
            object: serde_json::from_value(object.clone()).unwrap(),
            error: None,
        });
        self.objects
            .send_modify(|objects| drop(objects.insert(key, watched)));
    }

    async fn set_lease(&self, role: Role) {
        self.lease.set(role);
        settle().await;
    }
}

pub(super) async fn settle() {
    assert!(is_pending(std::future::pending::<()>()).await);
}

impl Test {
    /// Advances the clock. Returns the number of Jobs afterwards.
    async fn after(&self, seconds: u64) -> usize {
        self.clock.advance(Duration::from_secs(seconds));
        settle().await;
        self.jobs.lock().len()
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_lease_stops_a_scaled_job_and_only_a_lost_one_restarts_it() {
    let mut test = Test::new(json!({"pollingInterval": 2}));
    test.object["spec"]["triggers"][0]["type"] = json!("counting");
    let controller = Controller::start(&test).await;
    assert_eq!([test.after(0).await, test.after(2).await], [1, 2]);
    controller.set_lease(Role::Late(1)).await;
    let lists = test.server.count(JOBS);
    assert_eq!(test.after(3).await, 2);
    assert_eq!(test.server.count(JOBS), lists);
    controller.set_lease(Role::Leader(1)).await;
    assert_eq!(test.after(0).await, 3, "the query has kept its state");

    controller.set_lease(Role::Follower).await;
    test.after(5).await;
    test.jobs.lock().clear();
    controller.set_lease(Role::Leader(1)).await;
    assert_eq!(test.after(0).await, 1, "it is a new query");
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_or_an_edit_leaves_a_job_the_interval_to_take_its_message() {
    for strategy in ["accurate", "custom"] {
        let strategy = json!({"strategy": strategy, "customScalingRunningJobPercentage": "0"});
        let mut test = Test::new(
            json!({"pollingInterval": 60, "scalingStrategy": strategy, "rollout": {"strategy": "gradual"}}),
        );
        let controller = Controller::start(&test).await;
        for job in test.jobs.lock().iter_mut() {
            job["metadata"]["creationTimestamp"] = json!("2026-01-01T08:00:00Z");
        }
        let pod = |job| json!({"metadata": {"labels": {"job-name": test.name(job)}}, "status": {"phase": "Running"}});
        test.server.get(PODS, list([pod(0), pod(1), pod(2)]));
        test.after(10).await;
        controller.set_lease(Role::Leader(2)).await;
        assert_eq!(test.after(10).await, 3);
        test.object["metadata"]["generation"] = json!(3);
        controller.apply(&test.object);
        assert_eq!([test.after(1).await, test.after(39).await], [3, 3]);
        assert_eq!(test.after(1).await, 6, "by now, these are new messages");
    }
}

#[tokio::test]
async fn a_suspended_job_starts_although_its_scaled_job_is_paused_invalid_or_left_to_keda() {
    let obstacles: [fn(&mut Test); 3] = [
        |test| {
            test.object["metadata"]["annotations"] = json!({"autoscaling.keda.sh/paused": "true"})
        },
        |test| test.object["spec"]["triggers"] = json!([]),
        |test| {
            let namespace = "keda".into();
            let cache = &test.context.auth.cache;
            cache.set_keda_presence(KedaPresence::Running { namespace });
        },
    ];
    for obstacle in obstacles {
        let mut test = Test::new(json!({}));
        obstacle(&mut test);
        let annotations = json!({"neap.dev/waits-for-provisioning": "atomic"});
        test.jobs
            .lock()
            .push(json!({"metadata": {"name": "old", "annotations": annotations}}));
        test.server.get(
            "/apis/autoscaling.x-k8s.io/v1/namespaces/shop/provisioningrequests/old",
            json!({"metadata": {"creationTimestamp": "2026-01-01T07:40:00Z"}}),
        );
        let job = format!("{JOBS}/old");
        test.server
            .handle(Method::PATCH, &job, |_| (200, vec![], json!({})));
        assert_eq!(test.round().await, 1);
        assert_eq!(test.server.last(&job).body["spec"]["suspend"], false);
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_makes_one_scaled_job_invalid_until_it_is_edited() {
    for kind in ["panicking-builder", "panicking-poll"] {
        let mut test = Test::new(json!({}));
        let mut other = test.object.clone();
        other["metadata"]["name"] = json!("other");
        test.object["spec"]["triggers"][0]["type"] = json!(kind);
        let controller = Controller::start(&test).await;
        let ready = test.condition("Ready");
        assert_eq!(ready["reason"], "ScaledJobCheckFailed");
        let message = ready["message"].as_str().unwrap();
        assert!(message.contains("panicked: no such column"), "{message}");
        assert!(message.starts_with("Failed to ensure ScaledJob is correctly created: "));
        let mut sent = test.server.all(&Method::POST).into_iter();
        assert!(sent.any(|sent| sent.body["note"] == message && sent.body["type"] == "Warning"));

        controller.apply(&other);
        assert_eq!([test.after(60).await, test.after(60).await], [3, 3]);
        assert_eq!(test.panics.load(Relaxed), 1, "it is not tried again");

        test.object["spec"]["triggers"][0]["type"] = json!("cron");
        test.object["metadata"]["generation"] = json!(3);
        controller.apply(&test.object);
        test.after(1).await;
        assert_eq!(test.condition("Ready")["status"], "True");
    }
}

#[tokio::test]
async fn a_job_from_a_round_that_stood_still_has_the_whole_interval_to_take_its_message() {
    for (strategy, seconds) in [("accurate", 14), ("custom", 14), ("default", 10)] {
        let strategy = json!({"strategy": strategy, "customScalingRunningJobPercentage": "0"});
        let test = Test::new(json!({"pollingInterval": 10, "scalingStrategy": strategy}));
        // To a round, a late lease is time that passes during one of its requests.
        let clock = test.clock.clone();
        test.server.handle(Method::GET, JOBS, move |_| {
            clock.advance(Duration::from_secs(4));
            (200, vec![], list(json!([])))
        });
        let (mut runner, _sender) = test.runner();
        let next_round = Box::pin(runner.step()).await;
        assert_eq!(test.jobs.lock().len(), 3);
        assert_eq!(next_round.since(BootTime::default()).as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_of_a_stream_is_reported_once() {
    let mut test = Test::new(json!({}));
    test.object["spec"]["triggers"][0]["type"] = json!("pushing");
    test.queue.0.send_replace(f64::NAN);
    let _controller = Controller::start(&test).await;
    test.after(60).await;
    let mut events = test.server.all(&Method::POST);
    events.retain(|sent| sent.body["reason"] == "PushFailed");
    assert_eq!(events.len(), 1);
    let note = events[0].body["note"].as_str().unwrap();
    assert!(note.ends_with("panicked: no such frame"), "{note}");
}

//! Tests that the decider uses no outdated data: of an earlier leader term, of an earlier ScaledObject with
//! the same name, or of an earlier version of the object.

use std::sync::Arc;
use std::time::Duration;

use neap_api::{AuthenticationRef, ScaledObject};
use neap_cluster::testing::{FakeScaler, FakeSecrets};
use neap_cluster::{
    CapacityBounds, ChangeReceiver, ClusterCache, ObjectKind, ScaleResource, TargetId, TargetInfo,
    UpdatedScale, testing as pods,
};
use neap_consensus::{
    Leader, LeaderId, Leadership, LogPosition, NodeId, ProposeError, StateMachine,
};
use neap_engine::DecisionState;
use neap_metrics::Metrics;
use neap_poller::{AuthContext, PollEvent, PollLimits, PollResult, Poller};
use neap_replicas::Replicas;
use neap_signals::{SignalLimits, SignalStore};
use neap_triggers::{PollError, Source, SourceReading, TriggerContext};
use neap_units::clock::{BootClock, BootTime, Clock, ManualClock};
use neap_units::{MilliValue, ObjectKey, TargetRef, Timestamp};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::Decider;
use crate::context::tasks::{FinishedWrite, TaskResult};
use crate::context::{DeciderParts, DeciderSettings};
use crate::decider::fake_cluster::EmptyCluster;
use crate::decider::fake_sinks::FakeSinks;
use crate::log::decision_clock::LogOpenTime;
use crate::log::decision_table::{Command, DecisionTable, TargetRecord};
use crate::read::references::ReadReferences;
use crate::read::spec::Spec;
use crate::scale_client::ScaleWrite;
use crate::target::Target;
use crate::target::lifetimes::SpecState;
use crate::target::lifetimes::UnconfirmedWrite;

/// A decider whose methods the tests call directly, in place of its event loop.
pub(crate) struct TestDecider {
    pub(crate) clock: ManualClock,
    pub(crate) cache: Arc<ClusterCache>,
    changes: ChangeReceiver,
    pub(crate) decider: Decider,
    pub(crate) sinks: Arc<FakeSinks>,
    replicas: Replicas,
    version: u64,
}

pub(crate) fn key() -> ObjectKey {
    ObjectKey::new("ns", "web")
}

fn workload_trigger() -> Value {
    json!({"type": "kubernetes-workload", "metadata": {"podSelector": "app=producer", "value": "1"}})
}

impl TestDecider {
    pub(crate) async fn start() -> Self {
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let shared: Arc<dyn Clock> = Arc::new(clock.clone());
        let replicas = Replicas::formed(1).await;
        let consensus = replicas.members()[0].clone();
        let cache = Arc::new(ClusterCache::new());
        let metrics = Arc::new(Metrics::new());
        let (poller, poll_events) =
            Poller::new(shared.clone(), metrics.clone(), PollLimits::default());
        let sinks = Arc::new(FakeSinks::default());
        let auth = AuthContext {
            cache: cache.clone(),
            secrets: FakeSecrets::new(Duration::ZERO),
            stores: Arc::default(),
            values: Arc::default(),
            cluster_namespaces: ["neap".into()].into(),
        };
        let parts = DeciderParts {
            cache: cache.clone(),
            store: SignalStore::new(SignalLimits::default()),
            usage: None,
            poller,
            poll_events,
            consensus,
            table: DecisionTable::new(shared.clone()),
            scaler: FakeScaler::empty(),
            deletion_costs: None,
            status_writer: Arc::new(EmptyCluster),
            status_reporter: sinks.clone(),
            decision_log: sinks.clone(),
            metrics,
            auth,
            log_opened: LogOpenTime::now(&clock),
            clock: shared,
            settings: DeciderSettings::default(),
        };
        let changes = cache.subscribe();
        let mut decider = Decider::new(parts, TriggerContext::default(), CancellationToken::new());
        decider.context.cache_synced = true;
        Self {
            clock,
            cache,
            changes,
            decider,
            sinks,
            replicas,
            version: 0,
        }
    }

    /// Makes `node` the leader. The decider runs on node 1.
    pub(crate) fn set_leader(&mut self, node: u64, term: u64) {
        let node = NodeId(node);
        let leader = Leader {
            id: LeaderId { term, node },
            name: format!("member-{}", node.0),
            address: String::new(),
        };
        self.decider.on_leadership_change(&Leadership {
            node: Some(NodeId(1)),
            term,
            leader: Some(leader),
            is_self: node == NodeId(1),
        });
    }

    /// Processes the changes of the cache.
    pub(crate) fn process_changes(&mut self) {
        let changes = self.changes.drain();
        self.decider.on_cluster_changes(changes);
    }

    fn apply_scaled_object(&mut self, uid: &str, trigger: &Value) {
        let spec = json!({
            "minReplicaCount": 1,
            "scaleTargetRef": {"name": "web"},
            "triggers": [trigger],
        });
        self.apply_spec(uid, &spec);
    }

    pub(crate) fn apply_spec(&mut self, uid: &str, spec: &Value) {
        self.apply_object(uid, spec, &Value::Null);
    }

    fn apply_object(&mut self, uid: &str, spec: &Value, status: &Value) {
        let object = json!({
            "apiVersion": "keda.sh/v1alpha1",
            "kind": "ScaledObject",
            "metadata": {"name": "web", "namespace": "ns", "uid": uid},
            "spec": spec,
            "status": status,
        });
        let object = serde_json::from_value(object).unwrap();
        self.cache.apply_scaled_object(object);
        self.process_changes();
    }

    /// Reports a new version of the Deployment with these replicas.
    pub(crate) fn observe_replicas(&mut self, replicas: i32) {
        self.version += 1;
        let workload = TargetInfo {
            resource: Arc::new(ScaleResource {
                group: "apps".into(),
                version: "v1".into(),
                kind: "Deployment".into(),
                plural: "deployments".into(),
            }),
            uid: "deployment-web".into(),
            replicas,
            status_replicas: replicas,
            selector: Ok(Some("app=web".parse().unwrap())),
            resource_version: self.version.to_string().into(),
            generation: 1,
            deleting: false,
            template: None,
            template_error: None,
            is_rolling_out: false,
            last_writer: None,
            replica_failure: None,
        };
        let target = TargetRef::new("ns", "apps/v1", "Deployment", "web");
        self.cache
            .apply_target_info(&TargetId::from(&target), workload);
        self.process_changes();
    }

    /// Waits for the result of a task and processes it.
    pub(crate) async fn process_task(&mut self) {
        let result = self.decider.task_results.recv().await.unwrap();
        self.decider.on_task_result(result);
    }

    pub(crate) fn on_poll_event(&mut self, event: PollEvent) {
        let decider = &mut self.decider;
        decider.targets.on_poll_event(event, &mut decider.context);
    }

    pub(crate) fn parts(&mut self) -> &mut DeciderParts {
        &mut self.decider.context.parts
    }

    pub(crate) fn target_of(&self, key: &ObjectKey) -> &Target {
        self.decider.targets.get(key).unwrap()
    }

    /// Adds three pods that the workload trigger counts.
    fn add_producers(&mut self) {
        for n in 0..3 {
            let pod = pods::pod("ns", &format!("producer-{n}")).label("app", "producer");
            self.cache.apply_pod(pod.done());
        }
        self.process_changes();
    }

    pub(crate) fn target(&mut self) -> &mut Target {
        self.decider.targets.get_mut(&key()).unwrap()
    }

    pub(crate) fn spec(&self) -> &Spec {
        self.target_of(&key()).spec.ready().unwrap()
    }

    /// Returns the ScaledObject with the annotation that pauses it.
    fn paused_object(&mut self) -> ScaledObject {
        let mut object = ScaledObject::clone(self.target().object.scaled_object().unwrap());
        let annotation = (
            neap_api::annotations::PAUSED.key.to_owned(),
            "true".to_owned(),
        );
        object.metadata.annotations = Some([annotation].into());
        object
    }

    /// Delivers a poll result for the first trigger.
    pub(crate) fn deliver(&mut self, reading: Result<SourceReading, PollError>) {
        let compiled = self.target().compiled().unwrap();
        let Source::Polled(source) = &compiled.triggers[0].source else {
            panic!("a polled trigger");
        };
        let query = source.query_key();
        let result = PollResult {
            failed_server: None,
            duration: Duration::ZERO,
            reading,
            at: self.clock.boottime(),
        };
        self.on_poll_event(PollEvent::Polled {
            key: key(),
            trigger: 0,
            query,
            result,
        });
    }

    pub(super) fn deliver_reading(&mut self) {
        self.deliver(Ok(SourceReading {
            values: vec![MilliValue::from_units(1_000)],
            active: true,
            no_data: false,
            incomplete: None,
            counters: None,
        }));
        assert!(self.has_reading());
    }

    fn has_reading(&mut self) -> bool {
        self.spec().polled(0).is_some()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readings_from_before_the_leader_term_are_not_used() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object(
        "first",
        &json!({"type": "prometheus", "metadata": {
            "serverAddress": "http://127.0.0.1:1", "query": "up", "threshold": "1"
        }}),
    );
    test.observe_replicas(1);
    assert!(!test.has_reading());
    test.deliver_reading();
    test.set_leader(2, 2);
    test.set_leader(1, 3);
    assert!(!test.has_reading(), "another replica led in between");
    test.deliver_reading();
    test.set_leader(1, 5);
    assert!(
        !test.has_reading(),
        "another replica may have led in between"
    );
    test.deliver_reading();
    test.on_poll_event(PollEvent::Restarted);
    assert!(!test.has_reading(), "polling had stopped in between");
    test.deliver_reading();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_gets_its_lease_late_waits_for_agents_and_interceptors_from_then() {
    let mut test = TestDecider::start().await;
    let consensus = test.parts().consensus.clone();
    test.replicas.leader().await;
    test.set_leader(1, consensus.status().term);
    consensus.limit_lease(Duration::ZERO);
    Box::pin(test.decider.evaluate_due_targets()).await;
    test.clock.advance(super::LONG_LAPSE);
    consensus.limit_lease(Duration::from_secs(3_600));
    while consensus.lease().is_none() {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    Box::pin(test.decider.evaluate_due_targets()).await;
    let now = test.clock.boottime();
    assert_eq!(test.parts().store.leader_since(), Some(now));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_of_other_leaders_are_not_resets() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(5);
    for round in 1..=3 {
        test.target().ownership.conflicts.on_write_succeeded(5);
        test.set_leader(2, 2 * round);
        test.observe_replicas(8);
        test.observe_replicas(5);
        test.set_leader(1, 2 * round + 1);
    }
    // The watch reports a write of the former leader late.
    test.observe_replicas(8);
    let now = test.clock.boottime();
    assert!(!test.target().ownership.conflicts.is_contested(now));
    for _ in 0..3 {
        test.target().ownership.conflicts.on_write_succeeded(5);
        test.observe_replicas(5);
        test.observe_replicas(8);
    }
    assert!(
        test.target().ownership.conflicts.is_contested(now),
        "changes by other clients are resets"
    );
}

fn spec_with_cooldown(seconds: u32) -> Value {
    json!({
        "minReplicaCount": 0,
        "cooldownPeriod": seconds,
        "scaleTargetRef": {"name": "web"},
        "triggers": [workload_trigger()],
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cooldown_that_only_the_status_shows_starts_again() {
    let mut test = TestDecider::start().await;
    test.clock.advance(Duration::from_secs(3600));
    test.set_leader(1, 1);
    let status = json!({"lastActiveTime": "1970-01-01T00:50:00Z"});
    test.apply_object("of-keda", &spec_with_cooldown(900), &status);
    test.observe_replicas(1);
    let term = test.decider.context.term.unwrap();
    let now = test.clock.boottime();
    test.decider.evaluate_target(&key(), &term, now);
    let last_active = test.target().term.state.last_active().unwrap();
    let age = term.clock.at(now).since(last_active);
    assert_eq!(age, Duration::from_secs(600));
    let ends_after = (1..200).map(|step| step * 5).find(|_| {
        test.clock.advance(Duration::from_secs(5));
        let now = test.clock.boottime();
        test.decider.evaluate_target(&key(), &term, now).is_some()
    });
    assert!(matches!(ends_after, Some(885..=905)), "{ends_after:?}");
}

/// Applies an entry of the time `at`, in which the target has one replica and was last active at `active`.
fn commit_activity(test: &TestDecider, active: Timestamp, at: Timestamp) {
    let mut state = DecisionState::default();
    state.mark_active(active);
    let record = TargetRecord {
        replicas: 1,
        state: state.encode(),
    };
    let entry = Command {
        at,
        wall_micros: 0,
        changes: vec![(key(), Some(record))],
    };
    let position = LogPosition {
        term: 1,
        node: NodeId(1),
        index: 1,
    };
    let mut log = test.decider.context.parts.table.state_machine();
    log.apply(position, &entry.encode()).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_gives_a_whole_cooldown_to_a_target_that_the_log_shows_as_active() {
    let mut test = TestDecider::start().await;
    test.clock.advance(Duration::from_secs(3600));
    // The former leader may have seen activity during these 4 s without committing it.
    let active = Timestamp::from_millis(1_000_000);
    commit_activity(&test, active, active + Duration::from_secs(4));
    test.set_leader(1, 1);
    test.apply_spec("first", &spec_with_cooldown(30));
    test.observe_replicas(1);
    let term = test.decider.context.term.unwrap();
    let ends_after = (1..60).find(|_| {
        test.clock.advance(Duration::from_secs(1));
        let now = test.clock.boottime();
        test.decider.evaluate_target(&key(), &term, now).is_some()
    });
    // The cooldown lasts from the first evaluation, after 1 s, until after 31 s. The next one scales to zero.
    assert_eq!(ends_after, Some(32));
    assert_eq!(test.target().term.state.last_active(), Some(active));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn activity_is_committed_at_once_if_it_ends_a_cooldown() {
    let mut test = TestDecider::start().await;
    test.clock.advance(Duration::from_secs(3600));
    let active = Timestamp::from_millis(1_000_000);
    commit_activity(&test, active, active);
    test.set_leader(1, 1);
    test.apply_spec("first", &spec_with_cooldown(30));
    test.observe_replicas(1);
    let term = test.decider.context.term.unwrap();
    test.clock.advance(Duration::from_secs(1));
    let now = test.clock.boottime();
    test.decider.evaluate_target(&key(), &term, now);
    assert!(test.target().term.state.has_cooldown_begun());

    let mut is_committed_after_activity_at = |seconds| {
        let (target, now) = (test.target(), active + Duration::from_secs(seconds));
        target.term.committed = target.record();
        // This is not stored, so it is no reason for a commit.
        target.term.state.distrust_last_activity();
        target.term.state.mark_active(now);
        let (committer, targets) = (&mut test.decider.committer, &test.decider.targets);
        committer.take_uncommitted();
        committer.add_if_changed(targets.get(&key()).unwrap(), now);
        committer.take_uncommitted().changed.contains(&key())
    };
    assert!(is_committed_after_activity_at(2));
    assert!(!is_committed_after_activity_at(3), "it only continues");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_does_not_use_the_record_of_an_earlier_one_with_its_name() {
    let mut test = TestDecider::start().await;
    let active = Timestamp::from_millis(5);
    commit_activity(&test, active, Timestamp::from_millis(10));
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    assert_eq!(test.target().term.state.last_active(), Some(active));
    test.cache.remove_scaled_object(&key());
    test.process_changes();
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    assert_eq!(
        test.target().term.state.last_active(),
        Some(active),
        "the same object reappeared"
    );

    test.apply_scaled_object("second", &workload_trigger());
    test.observe_replicas(1);
    assert_eq!(test.target().term.state, DecisionState::default());
    test.cache.remove_scaled_object(&key());
    test.process_changes();
    test.apply_scaled_object("third", &workload_trigger());
    test.observe_replicas(1);
    assert_eq!(test.target().term.state, DecisionState::default());

    // One commit deletes the old record and adds the new one.
    let term = test.decider.context.term.unwrap();
    let now = test.clock.boottime();
    test.decider.committer.add(&key());
    let committed = test.decider.commit(&term, now, &[]).await;
    committed.unwrap();
    assert!(test.decider.committer.take_uncommitted().removed.is_empty());
    let target = test.target();
    assert!(target.term.committed.is_some());
    assert_eq!(target.term.committed, target.record());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_commit_is_retried_and_the_schedule_is_kept() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    test.add_producers();
    let term = test.decider.context.term.unwrap();
    let now = test.clock.boottime();
    let (cron, edge) = (ObjectKey::new("ns", "cron"), now + Duration::from_secs(60));
    test.decider.context.schedule.clear();
    test.decider.context.schedule.schedule_by(&cron, edge);
    let write = test.decider.evaluate_target(&key(), &term, now);
    let writes = [write.expect("a scale write")];
    let target = test.target();
    target.term.committed = target.record();
    test.replicas.members()[0].shutdown().await;
    let committed = test.decider.commit(&term, now, &writes).await;
    assert!(committed.is_err());
    let refused = ProposeError::NotLeader { hint: None };
    test.decider.on_commit_failed(&refused, &writes);
    assert_eq!(
        test.decider.context.schedule.next_due(),
        Some(now + Duration::from_millis(100)),
        "retried with a delay"
    );
    assert!(test.decider.committer.due_at(&test.decider.context) > now);
    assert_eq!(test.decider.context.schedule.take_due(edge), [key(), cron]);
    // The log may hold the new record although the commit failed.
    let (committer, targets) = (&mut test.decider.committer, &test.decider.targets);
    committer.add_if_changed(targets.get(&key()).unwrap(), term.clock.at(now));
    assert!(committer.take_uncommitted().changed.contains(&key()));

    for attempt in ["the failed one", "the next"] {
        let latest = test.sinks.latest().remove(&key()).unwrap();
        assert!(latest.fault.unwrap().contains("cannot commit"), "{attempt}");
        let conditions = &latest.evaluation.unwrap().conditions;
        assert!(
            conditions
                .iter()
                .any(|one| one.reason == "FailedUpdateScale"),
            "{attempt}"
        );
        assert!(test.decider.evaluate_target(&key(), &term, now).is_some());
    }
    assert!(test.sinks.written.lock().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_without_an_answer_enters_the_history_once_the_scale_shows_it() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    test.add_producers();
    let (term, now) = (test.decider.context.term.unwrap(), test.clock.boottime());
    let write = test.decider.evaluate_target(&key(), &term, now).unwrap();
    test.target().add_unconfirmed_write(UnconfirmedWrite {
        replicas: write.to,
        state: write.evaluation.state.clone(),
        evaluation: Some(write.evaluation),
        since: now,
    });
    for (replicas, history) in [(1, vec![]), (3, vec![3]), (3, vec![3])] {
        test.observe_replicas(replicas);
        test.decider.evaluate_target(&key(), &term, now);
        assert_eq!(*test.sinks.written.lock(), history);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_result_of_an_earlier_write_does_not_end_the_current_one() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    test.add_producers();
    let term = test.decider.context.term.unwrap();
    let now = test.clock.boottime();
    let write = test.decider.evaluate_target(&key(), &term, now);
    let write = write.expect("a scale write");
    let first = test.target().writes.throttle.on_sent(1);
    // The same object disappears and reappears, as after a relist.
    test.cache.remove_scaled_object(&key());
    test.process_changes();
    assert!(first.is_cancelled());
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    let delay = |test: &mut TestDecider, scales_down| {
        let throttle = &test.target().writes.throttle;
        throttle.delayed_until(now, false, scales_down)
    };
    assert_eq!(delay(&mut test, false), None);
    assert!(
        delay(&mut test, true).is_some(),
        "the first write may still be applied"
    );

    let _second = test.target().writes.throttle.on_sent(2);
    let written = UpdatedScale {
        replicas: write.to,
        resource_version: "99".to_owned(),
    };
    let finished = Box::new(FinishedWrite {
        id: 1,
        key: key(),
        sent: ScaleWrite {
            target: TargetRef::new("ns", "apps/v1", "Deployment", "web"),
            from: write.from,
            to: write.to,
            resource_version: "1".into(),
            leader: term.id,
        },
        evaluation: write.evaluation,
        result: Ok(written),
        costs_result: None,
        scale_after: None,
        sent_at: now,
        duration: Duration::ZERO,
    });
    test.decider
        .on_task_result(TaskResult::WriteFinished(finished));
    assert!(test.target().writes.throttle.is_in_flight());
    let scale = test.target().workload.scale.clone().unwrap();
    assert_eq!((scale.replicas, &*scale.resource_version), (1, "2"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_is_applied_after_the_next_one_has_failed_is_not_a_reset() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    for round in 1..=3 {
        let replicas = 10 * round;
        test.target()
            .ownership
            .conflicts
            .on_write_succeeded(replicas);
        test.observe_replicas(replicas);
        for replicas in [replicas + 1, replicas + 2] {
            let state = DecisionState::default();
            let since = test.clock.boottime();
            let write = UnconfirmedWrite {
                replicas,
                state,
                evaluation: None,
                since,
            };
            test.target().add_unconfirmed_write(write);
        }
        test.observe_replicas(replicas + 1);
    }
    let now = test.clock.boottime();
    assert!(!test.target().ownership.conflicts.is_contested(now));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_is_lost_if_a_current_scale_does_not_show_it_after_five_minutes() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    let term = test.decider.context.term.unwrap();
    let since = test.clock.boottime();
    let watch = test
        .cache
        .add_watch("deployments.v1.apps".into(), None, since);
    test.target().add_unconfirmed_write(UnconfirmedWrite {
        replicas: 0,
        state: DecisionState::default(),
        evaluation: None,
        since,
    });
    for (seconds, is_current, recorded) in [(299, true, 0), (100, false, 0), (1, true, 1)] {
        test.clock.advance(Duration::from_secs(seconds));
        let now = test.clock.boottime();
        if is_current {
            watch.reset(now);
        }
        test.decider.evaluate_target(&key(), &term, now);
        assert_eq!(
            test.target().record().unwrap().replicas,
            recorded,
            "{seconds}"
        );
    }
    assert!(test.target().writes.unconfirmed.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn capacity_bounds_add_replicas_or_stop_their_growth_but_remove_none() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.add_producers();
    let term = test.decider.context.term.unwrap();
    for (current, min, max, expected) in [
        (1, None, Some(2), 2),
        (1, None, None, 3),
        (1, Some(5), None, 5),
        (1, Some(5), Some(4), 4),
        (1, Some(500), None, 100),
        (2, None, Some(0), 2),
    ] {
        test.observe_replicas(current);
        test.clock.advance(Duration::from_secs(60));
        let bounds = Arc::new(CapacityBounds {
            min,
            max,
            shortage: None,
        });
        test.cache.set_capacity_bounds([(key(), bounds)].into());
        test.process_changes();
        let write = test
            .decider
            .evaluate_target(&key(), &term, test.clock.boottime());
        assert_eq!(
            write.map_or(current, |write| write.to),
            expected,
            "{min:?} {max:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_during_an_evaluation_cancels_the_write() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    test.add_producers();
    let term = test.decider.context.term.unwrap();
    let now = test.clock.boottime();
    let paused = test.paused_object();
    // The decider has not processed this change yet.
    test.cache.apply_scaled_object(paused);
    let write = test.decider.evaluate_target(&key(), &term, now);
    assert!(write.is_some());
    assert!(!test.decider.may_still_write(&key()));
    let sent = test.target().writes.throttle.on_sent(1);
    test.process_changes();
    assert!(sent.is_cancelled());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_does_not_wait_for_references() {
    let mut test = TestDecider::start().await;
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    let mut paused = test.paused_object();
    paused.spec.triggers[0].authentication_ref = Some(AuthenticationRef {
        name: "credentials".to_owned(),
        kind: None,
    });
    test.cache.apply_scaled_object(paused);
    // This starts to read the references, and does not process the result.
    test.process_changes();
    assert!(test.target().compiled().unwrap().spec.pause.is_full());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_term_corrects_the_time_of_creation_in_scheduled_periods_too() {
    let mut test = TestDecider::start().await;
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    let period = json!([{"start": "0 8 * * *", "end": "0 9 * * *", "timezone": "UTC", "maxReplicaCount": 2}]);
    let annotation = (
        neap_api::annotations::REPLICA_SCHEDULE.key.to_owned(),
        period.to_string(),
    );
    let mut object = ScaledObject::clone(test.target().object.scaled_object().unwrap());
    object.metadata.annotations = Some([annotation].into());
    test.cache.apply_scaled_object(object);
    test.process_changes();
    // As if it had been compiled before the decision clock was right.
    let SpecState::Ready(Spec { compiled, .. }) = &mut test.target().spec else {
        panic!("not compiled");
    };
    Arc::make_mut(compiled).change_specs(|spec| spec.created_at = Timestamp::MIN);

    test.set_leader(1, 7);

    let compiled = test.target().compiled().unwrap();
    let half_past_eight = jiff::Timestamp::from_second(8 * 3_600 + 1_800).unwrap();
    let (in_period, _) = compiled.replica_schedule.read(half_past_eight);
    assert_ne!(compiled.spec.created_at, Timestamp::MIN);
    assert_eq!(in_period.unwrap().created_at, compiled.spec.created_at);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn references_of_an_earlier_spec_are_not_used() {
    let mut test = TestDecider::start().await;
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    let compile_id = test.target().compilation.id;
    let mut earlier = ScaledObject::clone(test.target().object.scaled_object().unwrap());
    let trigger = earlier.spec.triggers[0].clone();
    earlier.spec.triggers.push(trigger);
    let references = ReadReferences::empty(&earlier);
    test.decider.on_task_result(TaskResult::ReferencesRead {
        key: key(),
        compile_id,
        object: Arc::new(earlier),
        result: Ok(references),
    });
    assert_eq!(test.target().compiled().unwrap().triggers.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_contested_target_is_evaluated_when_the_conflict_ends() {
    let mut test = TestDecider::start().await;
    test.set_leader(1, 1);
    test.apply_scaled_object("first", &workload_trigger());
    test.observe_replicas(1);
    let term = test.decider.context.term.unwrap();
    let mut due = test.clock.boottime();
    for _ in 0..3 {
        test.target().ownership.conflicts.on_write_succeeded(5);
        test.target().ownership.conflicts.on_observed_change(1, due);
    }
    let end = test.target().ownership.conflicts.contested_until().unwrap();
    test.decider.context.schedule.clear();
    while due < end {
        test.decider.evaluate_target(&key(), &term, due);
        due = test
            .decider
            .context
            .schedule
            .next_due()
            .expect("an evaluation");
        test.decider.context.schedule.take_due(due);
    }
    assert_eq!(due, end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_that_existed_before_their_target_was_observed_keep_their_start_time() {
    let mut test = TestDecider::start().await;
    for kind in ObjectKind::ALL {
        test.cache.mark_synced(kind);
    }
    let early = jiff::Timestamp::from_second(-300).unwrap();
    let web_pod = |name: &str| {
        let pod = pods::pod("ns", name).label("app", "web");
        pod.with(|info| info.started = Some(early)).done()
    };
    // The workload is watched once a ScaledObject refers to it, so it is observed later.
    test.apply_scaled_object("first", &workload_trigger());
    test.cache.apply_pod(web_pod("web-0"));
    test.observe_replicas(1);
    test.cache.apply_pod(web_pod("web-1"));
    test.process_changes();
    let started: Vec<_> = test
        .target()
        .workload
        .pods
        .iter()
        .map(|view| view.pod.started)
        .collect();
    let expected = [-300_000, 0].map(|millis| Some(Timestamp::from_millis(millis)));
    assert_eq!(started, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_of_unknown_scaled_objects_are_kept_if_their_namespace_may_not_be_read() {
    let mut test = TestDecider::start().await;
    let record = |namespace: &str| {
        let state = DecisionState::default().encode();
        let record = TargetRecord { replicas: 1, state };
        (ObjectKey::new(namespace, "web"), Some(record))
    };
    let entry = Command {
        at: Timestamp::from_millis(10),
        wall_micros: 0,
        changes: vec![record("closed"), record("open")],
    };
    let position = LogPosition {
        term: 1,
        node: NodeId(1),
        index: 1,
    };
    let mut log = test.decider.context.parts.table.state_machine();
    log.apply(position, &entry.encode()).unwrap();
    test.set_leader(1, 1);
    let closed = "closed".into();
    test.cache
        .mark_unreadable(&closed, ObjectKind::ScaledObjects, "forbidden");
    test.clock.advance(Duration::from_secs(3_600));
    test.decider.remove_orphaned_records();
    let uncommitted = test.decider.committer.take_uncommitted();
    let removed: Vec<_> = uncommitted.removed.keys().collect();
    assert_eq!(removed, [&ObjectKey::new("open", "web")]);
}

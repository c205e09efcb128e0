//! Tests scale writes that are delayed, refused or not answered.

use std::time::Duration;

use neap_cluster::{ScaleError, TargetState};
use serde_json::json;

use crate::objects::{facts, target_id};
use crate::ownership::hpa;
use crate::test_coordinator::TestCoordinator;

fn spec() -> serde_json::Value {
    json!({
        "minReplicaCount": 1,
        "maxReplicaCount": 50,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {
            "scaleUp": {"policies": [{"type": "Pods", "value": 100, "periodSeconds": 15}]},
        }}},
        "triggers": [{"type": "kubernetes-workload", "metadata": {"podSelector": "app=producer", "value": "1"}}],
    })
}

/// Starts a coordinator with a target that needs one replica and has it.
async fn coordinator_at_one_replica() -> TestCoordinator {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 1);
    coordinator.scaled_object("web", spec());
    coordinator.pod("producer", 0);
    coordinator.evaluate("web").await;
    assert_eq!(coordinator.scaler.writes(), []);
    coordinator
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_target_is_written_at_most_once_per_second() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.pod("producer", 1);
    coordinator.advance(Duration::from_millis(25));
    let first = coordinator.write(0).await;
    assert_eq!(first.replicas, 2);
    coordinator.pod("producer", 2);
    coordinator.evaluate("web").await;
    coordinator.pod("producer", 3);
    coordinator.evaluate("web").await;
    assert_eq!(coordinator.scaler.writes().len(), 1);
    coordinator.advance(Duration::from_millis(1_000));
    let second = coordinator.write(1).await;
    assert_eq!(second.replicas, 4, "both changes in one write");
    assert!(second.at.since(first.at) >= Duration::from_secs(1));
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_conflict_the_scale_is_read_and_evaluated_again() {
    let coordinator = coordinator_at_one_replica().await;
    // Another client scaled the target, and the watch has not reported it yet.
    coordinator.scaler.set("web", 2, 7);
    coordinator.pod("producer", 1);
    coordinator.pod("producer", 2);
    coordinator.advance(Duration::from_millis(25));
    assert_eq!(coordinator.refusal(0).await.1, ScaleError::Conflict);
    coordinator.advance(Duration::from_millis(25));
    let write = coordinator.write(0).await;
    assert_eq!((write.replicas, write.version.as_str()), (3, "7"));
    assert!(
        coordinator
            .metrics_text()
            .contains("neap_scale_writes_total{result=\"conflict\"} 1")
    );
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_the_status_does_not_stop_a_write() {
    let coordinator = coordinator_at_one_replica().await;
    // A rollout updates the status, and the watch has not reported it yet.
    coordinator.scaler.set("web", 1, 7);
    coordinator.pod("producer", 1);
    coordinator.advance(Duration::from_millis(25));
    assert_eq!(coordinator.write(0).await.replicas, 2);
    let conflicts = "neap_scale_writes_total{result=\"conflict\"} 0";
    assert!(coordinator.metrics_text().contains(conflicts));
    coordinator.stop().await;
}

/// Waits until `count` writes have been cancelled.
async fn wait_for_cancelled(coordinator: &TestCoordinator, count: usize) {
    let line = format!("neap_scale_writes_total{{result=\"cancelled\"}} {count}\n");
    let cancelled = async {
        while !coordinator.metrics_text().contains(&line) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    let cancelled = coordinator.advance_until(cancelled);
    tokio::time::timeout(Duration::from_secs(60), cancelled)
        .await
        .expect("a cancelled write");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_and_a_change_of_owner_cancel_the_write_in_flight() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.scaler.set_latency(Duration::from_secs(3_600));
    coordinator.pod("producer", 1);
    coordinator.advance_until(coordinator.scaler.sent(1)).await;
    let paused = json!({"annotations": {"autoscaling.keda.sh/paused": "true"}});
    coordinator.apply("web", spec(), paused);
    wait_for_cancelled(&coordinator, 1).await;

    coordinator.apply("web", spec(), json!({}));
    coordinator.advance_until(coordinator.scaler.sent(2)).await;
    coordinator.cache.apply_hpa(hpa("mine", None));
    wait_for_cancelled(&coordinator, 2).await;
    assert_eq!(coordinator.scaler.writes(), []);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_scales_down_only_after_the_writes_of_the_former_one() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 3);
    let paused_at_one = json!({"annotations": {"autoscaling.keda.sh/paused-replicas": "1"}});
    coordinator.apply("web", spec(), paused_at_one);
    // Its term begins before the first evaluation.
    coordinator.evaluate("web").await;
    coordinator.advance(Duration::from_secs(8));
    coordinator.evaluate("web").await;
    assert_eq!(coordinator.scaler.writes(), []);
    coordinator.advance(Duration::from_secs(2));
    assert_eq!(coordinator.write(0).await.replicas, 1);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_carries_the_latest_resource_version() {
    let coordinator = coordinator_at_one_replica().await;
    // Status updates by controllers change the version and nothing else.
    for version in [5, 8] {
        coordinator.scaler.set("web", 1, version);
        coordinator.report_scale("web");
    }
    coordinator.pod("producer", 1);
    coordinator.advance(Duration::from_millis(25));
    let write = coordinator.write(0).await;
    assert_eq!((write.replicas, write.version.as_str()), (2, "8"));
    assert_eq!(coordinator.scaler.refused(), [], "no conflict");
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_that_is_detected_by_a_conflict_counts() {
    let coordinator = coordinator_at_one_replica().await;
    for round in 0..3 {
        coordinator.pod("producer", round + 1);
        coordinator.advance(Duration::from_millis(1_100));
        coordinator.write(usize::try_from(round).unwrap()).await;
        coordinator.evaluate("web").await;
        // The watch is late. The next write fails with a conflict.
        let (_, version) = coordinator.scaler.get("web");
        coordinator.scaler.set("web", 1, version + 1);
    }
    coordinator.pod("producer", 4);
    coordinator.advance(Duration::from_millis(1_100));
    // Each conflict is two refusals: of the version, then of the replicas.
    coordinator.refusal(5).await;
    coordinator.report_foreign_scale("web");
    let event = coordinator
        .advance_until(coordinator.status_writer.event("TargetContested"))
        .await;
    assert!(event.note.contains("argocd-controller"), "{}", event.note);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_after_applies_to_all_targets() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.deployment("other", 1);
    let mut other = spec();
    other["triggers"][0]["metadata"]["podSelector"] = json!("app=late");
    coordinator.scaled_object("other", other);
    coordinator.evaluate("other").await;
    coordinator.scaler.fail([ScaleError::Throttled {
        retry_after: Duration::from_secs(40),
    }]);
    coordinator.pod("producer", 1);
    coordinator.advance(Duration::from_millis(25));
    coordinator.refusal(0).await;
    coordinator.evaluate("web").await;
    coordinator.pod("late", 0);
    coordinator.pod("late", 1);
    coordinator.advance(Duration::from_secs(30));
    coordinator.evaluate("web").await;
    coordinator.evaluate("other").await;
    assert_eq!(coordinator.scaler.writes(), []);
    coordinator.advance(Duration::from_secs(11));
    coordinator.write(1).await;
    let mut written: Vec<String> = coordinator
        .scaler
        .writes()
        .into_iter()
        .map(|write| write.target)
        .collect();
    written.sort();
    assert_eq!(written, ["other", "web"]);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_write_is_reported_and_retried() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.scaler.fail([ScaleError::Forbidden(
        "deployments.apps/scale is forbidden".into(),
    )]);
    coordinator.pod("producer", 1);
    coordinator.advance(Duration::from_millis(25));
    coordinator.refusal(0).await;
    let event = coordinator
        .advance_until(coordinator.status_writer.event("FailedRescale"))
        .await;
    assert!(event.note.contains("is forbidden"), "{}", event.note);
    coordinator.advance(Duration::from_millis(1_050));
    assert_eq!(coordinator.write(0).await.replicas, 2);
    coordinator.stop().await;
}

/// Makes the target need twenty replicas, with a policy that allows four more per 60 s.
async fn limit_to_four_per_minute(coordinator: &TestCoordinator) {
    let mut spec = spec();
    spec["advanced"]["horizontalPodAutoscalerConfig"]["behavior"]["scaleUp"]["policies"] =
        json!([{"type": "Pods", "value": 4, "periodSeconds": 60}]);
    coordinator.scaled_object("web", spec);
    coordinator.evaluate("web").await;
    (1..20).for_each(|n| coordinator.pod("producer", n));
    coordinator.advance(Duration::from_millis(25));
}

/// Advances the clock by less than the period of the policy.
async fn advance_half_a_minute(coordinator: &TestCoordinator) {
    for _ in 0..5 {
        coordinator.advance(Duration::from_secs(6));
        coordinator.evaluate("web").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_succeeded_without_an_answer_counts_for_the_policy() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.scaler.drop_answers(1);
    limit_to_four_per_minute(&coordinator).await;
    assert_eq!(coordinator.write(0).await.replicas, 5);
    advance_half_a_minute(&coordinator).await;
    assert_eq!(coordinator.scaler.writes().len(), 1);
    assert_eq!(coordinator.scaler.refused(), []);
    coordinator.advance(Duration::from_secs(35));
    assert_eq!(coordinator.write(1).await.replicas, 9);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_is_applied_late_counts_for_the_policy() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.scaler.fail([ScaleError::Timeout]);
    limit_to_four_per_minute(&coordinator).await;
    assert_eq!(coordinator.refusal(0).await.0, 5);
    coordinator.scaler.set("web", 5, 2);
    coordinator.report_scale("web");
    advance_half_a_minute(&coordinator).await;
    assert_eq!(coordinator.scaler.writes(), []);
    coordinator.advance(Duration::from_secs(35));
    assert_eq!(coordinator.write(0).await.replicas, 9);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_write_does_not_count_for_the_policy() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.scaler.fail([
        ScaleError::Forbidden("deployments.apps/scale is forbidden".into()),
        ScaleError::Timeout,
    ]);
    limit_to_four_per_minute(&coordinator).await;
    coordinator.refusal(0).await;
    coordinator.advance(Duration::from_millis(1_050));
    assert_eq!(coordinator.refusal(1).await, (5, ScaleError::Timeout));
    coordinator.advance(Duration::from_millis(2_050));
    assert_eq!(coordinator.write(0).await.replicas, 5);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_with_unknown_outcome_is_retried_and_counts_once() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.scaler.fail([ScaleError::Timeout]);
    coordinator.scaler.set_reads_fail(true);
    limit_to_four_per_minute(&coordinator).await;
    coordinator.refusal(0).await;
    coordinator.scaler.set_reads_fail(false);
    coordinator.advance(Duration::from_millis(1_050));
    assert_eq!(
        coordinator.write(0).await.replicas,
        5,
        "only one of the two writes is applied"
    );
    advance_half_a_minute(&coordinator).await;
    assert_eq!(coordinator.scaler.writes().len(), 1);
    coordinator.advance(Duration::from_secs(35));
    assert_eq!(coordinator.write(1).await.replicas, 9);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_keeps_resetting_the_replicas_is_reported() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.pod("producer", 1);
    for round in 0..3 {
        coordinator.advance(Duration::from_millis(1_100));
        assert_eq!(
            coordinator.write(round).await.replicas,
            2,
            "the reset is corrected"
        );
        coordinator.evaluate("web").await;
        coordinator.scale_as_other_client("web", 1);
    }
    let event = coordinator
        .advance_until(coordinator.status_writer.event("TargetContested"))
        .await;
    assert!(event.note.contains("argocd-controller"), "{}", event.note);
    let contested = coordinator
        .status_writer
        .condition("web", "Contested", "True");
    let (_, message) = coordinator.advance_until(contested).await;
    assert!(message.contains("argocd-controller"), "{message}");
    coordinator.advance(Duration::from_secs(13));
    let fourth = coordinator.write(3).await;
    assert_eq!(fourth.replicas, 2);
    let third = &coordinator.scaler.writes()[2];
    assert!(
        fourth.at.since(third.at) >= Duration::from_secs(15),
        "one write per 15 s: {third:?} {fourth:?}"
    );
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn constant_load_causes_no_writes() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator
        .advance_until(coordinator.status_writer.condition("web", "Ready", "True"))
        .await;
    coordinator.advance(Duration::from_secs(2));
    coordinator.evaluate("web").await;
    coordinator.advance(Duration::from_secs(2));
    coordinator.evaluate("web").await;
    let before = coordinator.status_writer.patches();
    for _ in 0..60 {
        coordinator.advance(Duration::from_secs(5));
        coordinator.evaluate("web").await;
    }
    assert_eq!(coordinator.scaler.writes(), []);
    let written = coordinator.status_writer.patches() - before;
    assert!(
        written <= 6,
        "{written} status writes in 5 minutes: at most one a minute, for lastActiveTime"
    );
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_a_restore_has_undone_is_repeated_after_the_next_list() {
    for is_watched in [true, false] {
        let coordinator = coordinator_at_one_replica().await;
        if !is_watched {
            coordinator.scaler.on_write(Box::new(|_, _, _| {}));
        }
        coordinator.pod("producer", 1);
        coordinator.write(0).await;
        coordinator.evaluate("web").await;

        coordinator.scaler.set("web", 1, 1);
        let listed = TargetState::Found(facts("web", 1, 1).into());
        let cache = &coordinator.cache;
        cache.apply_read_target(&target_id("web"), listed, cache.moment());
        coordinator.advance(Duration::from_secs(15));
        let write = coordinator.write(1).await;
        assert_eq!((write.replicas, write.version.as_str()), (2, "1"));
        coordinator.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_read_after_a_conflict_wins_over_a_higher_version() {
    let coordinator = coordinator_at_one_replica().await;
    coordinator.scaler.set("web", 1, 90);
    coordinator.report_scale("web");
    // etcd was restored, and nothing has been listed yet.
    coordinator.scaler.set("web", 2, 7);
    (1..3).for_each(|n| coordinator.pod("producer", n));
    let write = coordinator.write(0).await;
    assert_eq!((write.replicas, write.version.as_str()), (3, "7"));
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conflicts_that_do_not_end_are_reported() {
    let coordinator = coordinator_at_one_replica().await;
    // Each conflict is two refusals: of the version, then of the replicas.
    coordinator.scaler.fail(vec![ScaleError::Conflict; 10]);
    coordinator.pod("producer", 1);
    let event = coordinator.status_writer.event("ScaleWritesFailing");
    let note = coordinator.advance_until(event).await.note;
    assert!(
        note.ends_with("keep failing: the object changed since it was read"),
        "{note}"
    );
    coordinator.advance(Duration::from_secs(1));
    assert_eq!(coordinator.write(0).await.replicas, 2);
    let metrics = coordinator.metrics_text();
    assert!(metrics.contains("neap_scale_writes_failing_total 1\n"));
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_and_events_follow_a_backlog_of_scale_ups_only_in_its_namespace() {
    const TARGETS: usize = 100;
    let coordinator = TestCoordinator::start().await;
    coordinator.pod("producer", 0);
    for n in 0..TARGETS {
        coordinator.deployment(&format!("web-{n}"), 1);
        coordinator.scaled_object(&format!("web-{n}"), spec());
    }
    let status = &coordinator.status_writer;
    coordinator
        .advance_until(status.wait_for_events("ScaledObjectReady", TARGETS))
        .await;
    // Ends the pause of a new leader, if there was one.
    coordinator.advance(Duration::from_secs(10));
    coordinator.evaluate("web-0").await;
    coordinator.pod("producer", 1);
    coordinator.advance(Duration::from_millis(25));
    coordinator.scaler.write(TARGETS - 1).await;
    let mut invalid = spec();
    invalid["triggers"][0]["metadata"] = json!({});
    coordinator.apply("bystander", invalid, json!({"namespace": "other"}));
    // This write shows that the bystander has been evaluated.
    coordinator.deployment("last", 1);
    coordinator.scaled_object("last", spec());
    coordinator.write(TARGETS).await;
    // Reports are processed once a second, and the pause lasts for two.
    coordinator.advance(Duration::from_secs(1));
    status.condition("bystander", "Ready", "False").await;
    status.event("ScaledObjectCheckFailed").await;
    assert_eq!(status.events("SuccessfulRescale").len(), 0);
    coordinator
        .advance_until(status.wait_for_events("SuccessfulRescale", TARGETS))
        .await;
    coordinator.stop().await;
}

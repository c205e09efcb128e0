//! Tests `cron`, `kubernetes-workload` and failing triggers.

use std::time::Duration;

use serde_json::json;

use crate::test_coordinator::TestCoordinator;

/// Returns a behaviour without limits, so that it does not affect a test.
fn unlimited_behavior() -> serde_json::Value {
    json!({"horizontalPodAutoscalerConfig": {"behavior": {
        "scaleUp": {"policies": [{"type": "Pods", "value": 100, "periodSeconds": 15}]},
        "scaleDown": {"stabilizationWindowSeconds": 0},
    }}})
}

fn workload(selector: &str) -> serde_json::Value {
    json!({"type": "kubernetes-workload", "metadata": {"podSelector": selector, "value": "1"}})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cron_trigger_scales_from_zero_and_back() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("report", 0);
    // The wall clock starts at 08:00 UTC.
    coordinator.scaled_object(
        "report",
        json!({
            "minReplicaCount": 0,
            "cooldownPeriod": 60,
            "triggers": [{"type": "cron", "metadata": {
                "timezone": "UTC", "start": "5 8 * * *", "end": "10 8 * * *", "desiredReplicas": "3"
            }}],
        }),
    );
    coordinator.evaluate("report").await;
    coordinator.advance(Duration::from_secs(298));
    coordinator.evaluate("report").await;
    assert_eq!(coordinator.scaler.writes(), []);
    coordinator.advance(Duration::from_secs(3));
    assert_eq!(
        coordinator.write(0).await.replicas,
        3,
        "desiredReplicas, in one step"
    );
    coordinator
        .advance_until(
            coordinator
                .status_writer
                .condition("report", "Active", "True"),
        )
        .await;
    coordinator
        .advance_until(coordinator.status_writer.event("KEDAScaleTargetActivated"))
        .await;

    for _ in 0..30 {
        coordinator.advance(Duration::from_secs(10));
        coordinator.evaluate("report").await;
    }
    assert_eq!(
        coordinator.scaler.writes().len(),
        1,
        "the cooldown has started at 08:10"
    );
    let (reason, _) = coordinator
        .advance_until(
            coordinator
                .status_writer
                .condition("report", "Active", "False"),
        )
        .await;
    assert_eq!(reason, "ScalerCooldown");
    coordinator.observe_for("report", 62).await;
    assert_eq!(coordinator.write(1).await.replicas, 0);
    coordinator
        .advance_until(
            coordinator
                .status_writer
                .event("KEDAScaleTargetDeactivated"),
        )
        .await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pods_of_another_workload_are_counted() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("consumer", 0);
    coordinator.scaled_object(
        "consumer",
        json!({"cooldownPeriod": 5, "advanced": unlimited_behavior(), "triggers": [workload("app=producer")]}),
    );
    coordinator.evaluate("consumer").await;
    assert_eq!(coordinator.scaler.writes(), []);
    coordinator.pod("producer", 0);
    coordinator.pod("producer", 1);
    coordinator.advance(Duration::from_millis(50));
    let first = coordinator.write(0).await;
    assert!((1..=2).contains(&first.replicas), "{first:?}");
    coordinator.advance(Duration::from_secs(2));
    coordinator.evaluate("consumer").await;
    assert_eq!(coordinator.scaler.writes().last().unwrap().replicas, 2);

    for n in 0..2 {
        coordinator.cache.remove_pod("ns", &format!("producer-{n}"));
    }
    coordinator.advance(Duration::from_secs(2));
    coordinator.evaluate("consumer").await;
    let writes = coordinator.scaler.writes();
    assert_eq!(
        writes.last().unwrap().replicas,
        2,
        "during the cooldown: {writes:?}"
    );
    coordinator.observe_for("consumer", 30).await;
    assert_eq!(coordinator.write(writes.len()).await.replicas, 0);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_trigger_prevents_scaling_down_but_not_up() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 1);
    // Nothing listens on port 1.
    let failing = json!({"type": "prometheus", "metadata": {
        "serverAddress": "http://127.0.0.1:1", "query": "up", "threshold": "1"
    }});
    coordinator.scaled_object(
        "web",
        json!({"minReplicaCount": 1, "advanced": unlimited_behavior(), "triggers": [workload("app=producer"), failing]}),
    );
    let (reason, message) = coordinator
        .advance_until(coordinator.status_writer.condition("web", "Ready", "False"))
        .await;
    assert_eq!(reason, "TriggerError", "no other trigger is active");
    assert!(message.contains("s1-prometheus: connect: "), "{message}");
    (0..2).for_each(|n| coordinator.pod("producer", n));
    coordinator.observe_for("web", 4).await;
    assert_eq!(coordinator.write(0).await.replicas, 2);
    // With a failing trigger there is no head start, so a further rise waits for the next sync.
    coordinator.pod("producer", 2);
    coordinator.observe_for("web", 19).await;
    let writes = coordinator.scaler.writes();
    assert_eq!(
        writes.last().map(|write| write.replicas),
        Some(3),
        "{writes:?}"
    );
    let (reason, _) = coordinator
        .advance_until(
            coordinator
                .status_writer
                .condition("web", "Ready", "Unknown"),
        )
        .await;
    assert_eq!(reason, "PartialTriggerError");

    for n in 0..3 {
        coordinator.cache.remove_pod("ns", &format!("producer-{n}"));
    }
    for _ in 0..10 {
        coordinator.advance(Duration::from_secs(60));
        coordinator.evaluate("web").await;
    }
    assert_eq!(
        coordinator.scaler.writes(),
        writes,
        "a failing trigger prevents scaling down"
    );

    // Without the failing trigger, the target is scaled down.
    coordinator.scaled_object(
        "web",
        json!({"minReplicaCount": 1, "advanced": unlimited_behavior(), "triggers": [workload("app=producer")]}),
    );
    coordinator.advance(Duration::from_secs(2));
    assert_eq!(coordinator.write(writes.len()).await.replicas, 1);
    coordinator
        .advance_until(coordinator.status_writer.condition("web", "Ready", "True"))
        .await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trigger_that_keeps_failing_activates_the_fallback() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 1);
    coordinator.scaled_object(
        "web",
        json!({
            "minReplicaCount": 1,
            "pollingInterval": 10,
            "fallback": {"failureThreshold": 2, "replicas": 4},
            "advanced": unlimited_behavior(),
            "triggers": [{"type": "prometheus", "metadata": {
                "serverAddress": "http://127.0.0.1:1", "query": "up", "threshold": "1"
            }}],
        }),
    );
    let polls = || {
        let text = coordinator.metrics_text();
        let line = text.lines().find_map(|line| {
            line.strip_prefix("neap_polls_total{result=\"error\"} ")
                .map(str::to_owned)
        });
        line.and_then(|count| count.parse::<u64>().ok())
            .unwrap_or(0)
    };
    for n in 1..=3 {
        while polls() < n {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        coordinator.evaluate("web").await;
        if n < 3 {
            assert_eq!(
                coordinator.scaler.writes(),
                [],
                "{n} failures do not exceed the threshold"
            );
        }
        coordinator.advance(Duration::from_secs(10));
    }
    assert_eq!(coordinator.write(0).await.replicas, 4);
    let (_, message) = coordinator
        .advance_until(
            coordinator
                .status_writer
                .condition("web", "Fallback", "True"),
        )
        .await;
    assert!(message.contains(" fails: "), "{message}");
    coordinator
        .advance_until(coordinator.status_writer.event("KEDAScalerFailed"))
        .await;
    coordinator
        .advance_until(
            coordinator
                .status_writer
                .event("ScaledObjectFallbackActivated"),
        )
        .await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partial_answer_keeps_the_replicas_and_is_explained() {
    let answer = async || {
        let data = json!({"resultType": "vector", "result": [{"value": [0, "1"]}]});
        axum::Json(json!({"status": "success", "isPartial": true, "data": data}))
    };
    let fake = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", fake.local_addr().unwrap());
    tokio::spawn(axum::serve(fake, axum::Router::new().fallback(answer)).into_future());
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 4);
    let trigger = json!({"type": "prometheus", "metadata": {
        "serverAddress": address, "query": "up", "threshold": "1"
    }});
    coordinator.scaled_object(
        "web",
        json!({"advanced": unlimited_behavior(), "triggers": [trigger]}),
    );
    let missing = coordinator
        .status_writer
        .condition("web", "DataMissing", "True");
    let (reason, message) = coordinator.advance_until(missing).await;
    assert_eq!(reason, "IncompleteResult");
    assert!(message.contains("s0-prometheus is incomplete"), "{message}");
    for _ in 0..3 {
        coordinator.advance(Duration::from_secs(10));
        coordinator.evaluate("web").await;
    }
    assert_eq!(coordinator.scaler.writes(), []);
    let (_, explanation) = coordinator.get("/api/v1/targets/ns/web").await;
    let explanation = explanation.to_string();
    assert!(
        explanation.contains("the result is incomplete, so it cannot scale down"),
        "{explanation}"
    );
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cached_count_of_pods_lasts_for_the_polling_interval() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("consumer", 1);
    coordinator.pod("producer", 0);
    let mut trigger = workload("app=producer");
    trigger["useCachedMetrics"] = json!(true);
    coordinator.scaled_object(
        "consumer",
        json!({"pollingInterval": 100, "triggers": [trigger]}),
    );
    coordinator.evaluate("consumer").await;
    coordinator.pod("producer", 1);
    coordinator.observe_for("consumer", 60).await;
    assert_eq!(coordinator.scaler.writes(), []);
    coordinator.observe_for("consumer", 60).await;
    assert_eq!(coordinator.write(0).await.replicas, 2);
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn triggers_start_once_and_stop_with_a_pause() {
    let coordinator = TestCoordinator::start().await;
    let statuses = &coordinator.status_writer;
    coordinator.deployment("web", 0);
    let spec = json!({"triggers": [workload("app=a"), workload("app=b")]});
    coordinator.scaled_object("web", spec.clone());
    coordinator
        .advance_until(statuses.event("KEDAScalersStarted"))
        .await;
    coordinator.pod("a", 0);
    coordinator
        .advance_until(statuses.condition("web", "Active", "True"))
        .await;
    let one_way = json!({"annotations": {"autoscaling.keda.sh/paused-scale-in": "true"}});
    coordinator.apply("web", spec.clone(), one_way);
    coordinator
        .advance_until(statuses.event("ScaledObjectPaused"))
        .await;
    let paused = json!({"annotations": {"autoscaling.keda.sh/paused": "true"}});
    coordinator.apply("web", spec, paused);
    coordinator
        .advance_until(statuses.event("KEDAScalersStopped"))
        .await;
    let started = statuses.events("KEDAScalersStarted");
    let notes: Vec<_> = started.iter().map(|event| event.note.as_str()).collect();
    assert_eq!(
        notes,
        [
            "Scaler kubernetes-workload is built",
            "Started scalers watch"
        ]
    );
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_doubtful_value_in_a_trigger_gets_an_event() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 1);
    let metadata = json!({"serverAddress": "http://", "query": "up", "threshold": "1"});
    let doubtful = json!({"type": "prometheus", "metadata": metadata});
    coordinator.scaled_object("web", json!({"triggers": [workload("app=a"), doubtful]}));
    let event = coordinator
        .advance_until(coordinator.status_writer.event("KEDAScalerInfo"))
        .await;
    for part in ["scaler prometheus info: ", "serverAddress"] {
        assert!(event.note.contains(part), "{event:?}");
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_input_of_a_formula_has_both_reasons() {
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("web", 1);
    let mut valid = workload("app=a");
    valid["name"] = json!("a");
    let invalid = json!({"type": "kubernetes-workload", "name": "b", "metadata": {}});
    let formula = json!({"scalingModifiers": {"formula": "a + b", "target": "1"}});
    coordinator.scaled_object(
        "web",
        json!({"advanced": formula, "triggers": [valid, invalid]}),
    );
    for reason in ["KEDAMetricSourceFailed", "KEDAScalerFailed"] {
        coordinator
            .advance_until(coordinator.status_writer.event(reason))
            .await;
    }
    coordinator.stop().await;
}

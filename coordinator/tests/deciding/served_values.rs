//! Tests the values of triggers that `external.metrics.k8s.io` answers with.

use std::time::Duration;

use neap_units::MilliValue;
use neap_units::clock::BootClock;
use serde_json::json;

use crate::test_coordinator::{TestCoordinator, key};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_metrics_only_object_publishes_current_totals_and_never_scales() {
    let coordinator = TestCoordinator::start().await;
    let values = coordinator.store.trigger_values();
    values.enable();
    let watch = coordinator
        .cache
        .add_watch("pods".into(), None, coordinator.clock.boottime());
    coordinator.deployment("web", 0);
    for n in 0..3 {
        coordinator.pod("producer", n);
    }
    let metadata = json!({"podSelector": "app=producer", "value": "1"});
    let spec = json!({
        "triggers": [{"type": "kubernetes-workload", "name": "pods", "metadata": metadata}],
        "advanced": {"scalingModifiers": {"formula": "pods * 2", "target": "1"}},
    });
    coordinator.apply(
        "web",
        spec,
        json!({"annotations": {"neap.dev/metrics-only": "true"}}),
    );
    let served = || {
        ["s0-workload-ns", "composite-metric"].map(|metric| values.get(&key("web"), metric).ok())
    };
    let totals = [3, 6].map(|total| Some(MilliValue::from_units(total)));
    coordinator.until("the totals", || served() == totals).await;

    coordinator.advance(Duration::from_secs(91));
    coordinator
        .until("errors for outdated pods", || served() == [None, None])
        .await;
    watch.reset(coordinator.clock.boottime());
    coordinator.until("the totals", || served() == totals).await;

    coordinator.cache.remove_scaled_object(&key("web"));
    coordinator
        .until("the removal", || served() == [None, None])
        .await;
    coordinator.assert_writes(&[]).await;
}

//! Latency of the `cpu` trigger, from the first request of a steady load to the PATCH. The budget is the trigger's
//! window of 15 s plus 1.2 s.

use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use neap_e2e::{Bed, Workload, scaled_object, service};
use serde_json::json;

const TARGETS: usize = 20;
/// Number of targets under load at the same time. Each uses 100 m of CPU, which does not overload the machine.
const CONCURRENCY: usize = 4;
/// As in the HPA, a pod's CPU usage counts only once a whole window has passed since it became ready.
const START_WINDOW: Duration = Duration::from_secs(17);
const NAMESPACE: &str = "latency-cpu";

/// Measures one scale-up of each target, in milliseconds.
pub(crate) async fn measure(bed: &Bed) -> Result<Vec<f64>> {
    bed.namespace(NAMESPACE).await?;
    println!("starting {TARGETS} servers");
    try_join_all((0..TARGETS).map(|i| start(bed, i))).await?;
    tokio::time::sleep(START_WINDOW).await;
    let mut latencies = Vec::new();
    for batch in (0..TARGETS).collect::<Vec<_>>().chunks(CONCURRENCY) {
        let measured = try_join_all(batch.iter().map(|i| measure_target(bed, *i))).await?;
        println!("servers {batch:?}: {measured:.0?} ms");
        latencies.extend(measured);
    }
    bed.drop_namespace(NAMESPACE).await;
    Ok(latencies)
}

async fn start(bed: &Bed, index: usize) -> Result<()> {
    let name = format!("burner-{index}");
    let app = Workload {
        name: &name,
        kind: "Deployment",
        args: &["serve", "--cpu-ms", "10"],
        replicas: 1,
        cpu_request: Some("10m"),
    };
    bed.apply(NAMESPACE, &app.object()).await?;
    bed.apply(NAMESPACE, &service(&name)).await?;
    bed.await_ready("Deployment", NAMESPACE, &name, Duration::from_secs(120))
        .await?;
    let trigger =
        json!([{"type": "cpu", "metricType": "AverageValue", "metadata": {"value": "50m"}}]);
    let so = scaled_object(
        &name,
        "Deployment",
        &name,
        trigger,
        json!({"minReplicaCount": 1, "maxReplicaCount": 2}),
    );
    bed.apply(NAMESPACE, &so).await?;
    bed.await_condition(NAMESPACE, &name, "Ready", "True")
        .await?;
    Ok(())
}

/// Sends ten requests per second, each of which uses 10 ms of CPU, until the window is full.
async fn measure_target(bed: &Bed, index: usize) -> Result<f64> {
    let name = format!("burner-{index}");
    let load = bed
        .drive(NAMESPACE, &name, 10.0, Duration::from_secs(18))
        .await?;
    let writes = bed.audit.scale_writes(NAMESPACE, &name, load.began)?;
    let first = writes
        .first()
        .with_context(|| format!("no PATCH of {name} within 18 s"))?;
    Ok(first.at.duration_since(load.began).as_secs_f64() * 1000.0)
}

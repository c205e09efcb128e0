//! Scaling on the pressure stall information that the agent reads from the kernel.

use std::time::Duration;

use anyhow::{Result, ensure};
use neap_e2e::{Bed, Workload, scaled_object, service};
use serde_json::json;

const MINUTE: Duration = Duration::from_secs(60);

/// The load needs twice the CPU limit of a pod, so the kernel stalls it even on an idle machine.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --signals"]
async fn pods_that_wait_for_the_cpu_scale_a_deployment_up_and_down() -> Result<()> {
    let bed = Bed::connect().await?;
    let (ns, name) = ("stalls", "throttled");
    bed.namespace(ns).await?;
    let app = Workload {
        name,
        kind: "Deployment",
        args: &["serve", "--cpu-ms", "20"],
        replicas: 3,
        cpu_request: Some("100m"),
    };
    let mut deployment = app.object();
    let container = &mut deployment["spec"]["template"]["spec"]["containers"][0];
    container["resources"]["limits"] = json!({"cpu": "100m"});
    bed.apply(ns, &deployment).await?;
    bed.apply(ns, &service(name)).await?;
    bed.await_ready("Deployment", ns, name, MINUTE).await?;

    let trigger = json!([{"type": "node-pressure", "metadata": {"resource": "cpu", "value": "20", "window": "5s"}}]);
    let rest = json!({"minReplicaCount": 1, "maxReplicaCount": 3, "advanced": {"horizontalPodAutoscalerConfig":
        {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 5}}}}});
    bed.apply(ns, &scaled_object(name, "Deployment", name, trigger, rest))
        .await?;
    // A missing value would remove no pod.
    bed.await_replicas("Deployment", ns, name, 2 * MINUTE, |n| n == 1)
        .await?;
    bed.await_answer(ns, name).await?;

    let load = bed.drive(ns, name, 10.0, MINUTE / 2).await?;
    let writes = bed.audit.scale_writes(ns, name, load.began)?;
    let counts: Vec<_> = writes.iter().map(|write| write.replicas).collect();
    ensure!(counts.contains(&3), "replicas under load: {counts:?}");
    bed.await_replicas("Deployment", ns, name, 2 * MINUTE, |n| n == 1)
        .await?;
    bed.drop_namespace(ns).await;
    Ok(())
}

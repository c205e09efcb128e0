//! Targets that also scale out.

use anyhow::{Context, Result, ensure};
use neap_e2e::{Load, drive, scaled_object};
use serde_json::json;

use super::app::{App, MIB, NAME, SETTLE, TIMEOUT, deployment, oversized, policy};

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_resize_does_not_change_the_replicas_of_a_utilisation_target() -> Result<()> {
    let app = App::start(
        "base",
        &deployment("serve --cpu-ms 4", json!({"requests": {"cpu": "120m"}})),
    )
    .await?;
    let ip = app
        .pods()
        .await?
        .remove(0)
        .status
        .and_then(|status| status.pod_ip)
        .context("no IP")?;
    let to = format!("{ip}:8080").parse()?;
    // About 40m: less than half of the first request, but much more than half of the next.
    let load = Load {
        to,
        rate: 8.0,
        time: 3 * TIMEOUT,
    };
    tokio::spawn(drive(load));
    let triggers =
        json!([{"type": "cpu", "metricType": "Utilization", "metadata": {"value": "50"}}]);
    let bounds = json!({"minReplicaCount": 1, "maxReplicaCount": 2});
    app.apply(&scaled_object(NAME, "Deployment", NAME, triggers, bounds))
        .await?;
    app.await_history().await?;

    app.set_vpa(policy(json!({"maxAllowed": {"cpu": "20m"}})))
        .await?;
    app.await_verdict("HorizontalAutoscaler", "scales out")
        .await?;
    let after = app.await_container(|one| one.millicores < 120).await?;
    ensure!((66..70).contains(&after.millicores), "{after:?}");
    tokio::time::sleep(2 * SETTLE).await;
    app.ensure_writes("scale", 0)?;
    let explanation = app.neap(&format!("explain {NAME}")).await?;
    ensure!(explanation.contains("might never reach"), "{explanation}");

    // The target still scales on its load.
    tokio::spawn(drive(Load { rate: 16.0, ..load }));
    app.await_containers(|all| all.len() == 2).await?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_target_scales_out_first_and_is_resized_once_it_has_settled() -> Result<()> {
    let app = App::start("settle", &oversized()).await?;
    // minReplicas holds a pod only once it is no longer new.
    tokio::time::sleep(SETTLE).await;
    app.set_vpa(json!({"updatePolicy": {"minReplicas": 2}}))
        .await?;
    app.await_history().await?;
    app.await_verdict("UpdatePolicy", "minReplicas").await?;
    let triggers =
        json!([{"type": "cpu", "metricType": "AverageValue", "metadata": {"value": "1"}}]);
    app.apply(&scaled_object(
        NAME,
        "Deployment",
        NAME,
        triggers,
        json!({"minReplicaCount": 2}),
    ))
    .await?;

    app.await_verdict("NotSettled", "scales out first").await?;
    app.await_containers(|all| all.len() == 2 && all.iter().all(|one| one.bytes == 32 * MIB))
        .await?;
    let writes = app.writes()?;
    let first = |resource: &str| {
        writes
            .iter()
            .find(|write| write.resource == resource)
            .context("no write")
    };
    ensure!(
        first("scale")?.at + SETTLE * 2 / 3 < first("resize")?.at,
        "{writes:#?}"
    );
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn the_request_on_which_the_hpa_controller_scales_stays() -> Result<()> {
    let app = App::start("hpa", &oversized()).await?;
    // Without metrics, it scales on CPU utilisation.
    let spec = json!({"maxReplicas": 2, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": NAME}});
    app.add("autoscaling/v2", "HorizontalPodAutoscaler", spec)
        .await?;
    app.await_history().await?;
    app.set_vpa(json!({})).await?;
    app.await_verdict("HorizontalAutoscaler", "HPA controller")
        .await?;
    app.await_container(|one| one.bytes == 32 * MIB && one.millicores == 40)
        .await?;
    app.finish().await
}

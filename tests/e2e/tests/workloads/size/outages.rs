//! The loss of the leader, and of all coordinators.

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, EvictParams, ResourceExt};
use neap_e2e::{COORDINATOR, COORDINATOR_PODS, NEAP};
use serde_json::json;

use super::app::{App, Container, MIB, SETTLE, TIMEOUT, deployment, oversized, pod_spec, policy};
use crate::commands::{kubectl, undo_with_kubectl};

#[tokio::test]
#[ignore = "needs a bed: tests/run size --outages"]
async fn zz_resizes_and_recommendations_outlive_the_leader_and_then_all_coordinators() -> Result<()>
{
    let mut four = oversized();
    four["spec"]["replicas"] = json!(4);
    // Without pods, this history cannot be measured again.
    let past = App::start("past", &deployment("hold 80", json!({}))).await?;
    let app = App::start("halfway", &four).await?;
    past.await_history().await?;
    past.scale(0).await?;
    tokio::time::sleep(SETTLE).await;
    let before = past.await_history().await?;
    ensure!(before["memoryPeak"].as_u64() > Some(80 * MIB), "{before}");
    let is_kept = |size: &serde_json::Value| {
        ["resources", "data", "usage"]
            .iter()
            .all(|field| size[field] == before[field])
    };

    let coordinators = app.bed.await_healthy(3, TIMEOUT).await?;
    let shrunk = |all: &[Container]| all.iter().filter(|one| one.bytes == 32 * MIB).count();
    app.set_vpa(policy(json!({"controlledResources": ["memory"]})))
        .await?;
    app.await_containers(|all| shrunk(all) == 2).await?;
    app.bed.kill(&coordinators[0].pod, COORDINATOR)?;
    app.await_verdict("NotSettled", "new leader").await?;
    app.await_containers(|all| shrunk(all) == 4).await?;
    app.await_verdict("Applied", "").await?;
    past.await_size(is_kept).await?;

    // They get no time to save anything.
    for coordinator in app.bed.await_healthy(3, TIMEOUT).await? {
        app.bed.kill(&coordinator.pod, COORDINATOR)?;
    }
    app.bed.delete_pods(NEAP, COORDINATOR_PODS).await?;
    app.bed.await_healthy(3, TIMEOUT).await?;
    past.await_size(is_kept).await?;
    app.await_size(|size| size["resources"]["memory"]["originalRequest"] == 100 * MIB)
        .await?;
    app.ensure_writes("resize", 4)?;
    past.finish().await?;
    app.finish().await
}

/// The test plays the node autoscaler: it taints the node, and calls the Eviction API.
#[tokio::test]
#[ignore = "needs a bed: tests/run size --outages"]
async fn zz_after_an_eviction_by_a_node_autoscaler_no_leader_shrinks_the_replacement() -> Result<()>
{
    const TAINT: &str = "taint node node2 ToBeDeletedByClusterAutoscaler:NoSchedule";
    let mut object = oversized();
    pod_spec(&mut object)["nodeName"] = json!("node2");
    let app = App::start("evicted", &object).await?;
    app.set_vpa(policy(json!({"controlledResources": ["memory"]})))
        .await?;
    app.await_container(|one| one.bytes == 32 * MIB).await?;

    kubectl(TAINT).await?;
    let remove_taint = undo_with_kubectl(format!("{TAINT}-"));
    let pods = Api::<Pod>::namespaced(app.bed.client.clone(), &app.namespace);
    let name = app.pods().await?[0].name_any();
    pods.evict(&name, &EvictParams::default()).await?;
    app.await_verdict("NodeAutoscaler", "--patch").await?;
    remove_taint.run().await?;
    // Only a pod that is no longer new shows that the next leader is at work.
    tokio::time::sleep(SETTLE).await;

    let coordinators = app.bed.await_healthy(3, TIMEOUT).await?;
    app.bed.kill(&coordinators[0].pod, COORDINATOR)?;
    app.await_verdict("NotSettled", "new leader").await?;
    app.await_verdict("NodeAutoscaler", "--patch").await?;
    let text = app.neap("size deployment/app").await?;
    ensure!(text.contains("a node autoscaler may evict"), "{text}");
    app.await_container(|one| one.bytes == 100 * MIB).await?;
    app.ensure_writes("resize", 1)?;
    app.finish().await
}

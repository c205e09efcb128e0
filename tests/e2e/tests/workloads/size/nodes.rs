//! Faults of a node. The suite keeps `node2` for these tests, and gives it the static CPU manager.
//!
//! They stop or need its kubelet or its agent, so `.config/nextest.toml` lets them take turns.

use anyhow::{Context, Result, ensure};
use neap_e2e::{NEAP, Undo, ready_if};
use serde_json::{Value, json};

use super::app::{App, MIB, NAME, SETTLE, deployment, memory_of, oversized, pod_spec, policy};
use crate::commands::daemon;

const NODE: &str = "node2";

fn on_node(mut deployment: Value) -> Value {
    pod_spec(&mut deployment)["nodeName"] = json!(NODE);
    deployment
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_resize_is_deferred_until_the_node_has_room() -> Result<()> {
    let memory = memory_of(NODE).await? / 100 * 51;
    let amounts = json!({"memory": memory.to_string()});
    let app = App::start("deferred", &on_node(oversized())).await?;
    let mut neighbour = on_node(deployment("wait", json!({"requests": amounts})));
    app.add("v1", "Pod", pod_spec(&mut neighbour).take())
        .await?;
    app.kubectl(&format!(
        "wait pod/{NAME} --for condition=Ready --timeout 2m"
    ))
    .await?;

    app.set_vpa(policy(json!({"minAllowed": amounts}))).await?;
    app.await_verdict("Deferred", "memory").await?;
    app.await_condition("RecreationSkipped", "Deferred", "")
        .await?;
    app.kubectl(&format!("delete pod {NAME}")).await?;
    app.await_container(|one| one.bytes >= memory).await?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_resize_that_the_kubelet_finds_infeasible_is_taken_back() -> Result<()> {
    let guaranteed = deployment("wait", json!({"limits": {"cpu": "200m", "memory": "32Mi"}}));
    let app = App::start("infeasible", &on_node(guaranteed)).await?;
    app.set_vpa(policy(
        json!({"minAllowed": {"cpu": "300m"}, "controlledResources": ["cpu"]}),
    ))
    .await?;
    app.await_verdict("Infeasible", "CPU Manager").await?;
    app.poll("the kubelet to see the old size", || async {
        ready_if(json!(app.pods().await?.first()), |pod| {
            pod["spec"]["containers"][0]["resources"]["requests"]["cpu"] == "200m"
                && !pod["status"]["conditions"]
                    .to_string()
                    .contains("PodResizePending")
        })
    })
    .await?;

    tokio::time::sleep(SETTLE).await;
    app.await_verdict("Infeasible", "CPU Manager").await?;
    app.ensure_writes("resize", 2)?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_resize_is_stuck_while_the_kubelet_is_down() -> Result<()> {
    let app = App::start("stuck", &on_node(oversized())).await?;
    app.await_size(|size| size["heldMemory"].is_u64()).await?;
    daemon(&format!("kill {NODE} kubelet")).await?;
    let start_kubelet =
        Undo::new(async || daemon(&format!("start {NODE} kubelet")).await.map(drop));
    app.set_vpa(policy(
        json!({"minAllowed": {"memory": "200Mi"}, "controlledResources": ["memory"]}),
    ))
    .await?;
    app.await_verdict("Stuck", "kubelet").await?;
    start_kubelet.run().await?;
    app.await_container(|one| one.bytes == 200 * MIB).await?;
    app.await_verdict("Applied", "").await?;
    app.ensure_writes("resize", 1)?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn nothing_shrinks_while_the_agent_is_silent() -> Result<()> {
    let app = App::start("silent", &on_node(oversized())).await?;
    app.await_history().await?;
    let agents = app
        .bed
        .pods(NEAP, "app.kubernetes.io/name=neap-agent")
        .await?;
    let agent = agents
        .iter()
        .find(|pod| json!(pod.spec)["nodeName"] == NODE)
        .context("no agent")?;
    // A new leader also lacks this value before its first round, although its readings are current.
    app.await_size(|size| !size["heldMemory"].is_null()).await?;
    app.bed.suspend(agent, "neap-agent").await?;
    app.await_size(|size| size["heldMemory"].is_null()).await?;
    app.set_vpa(json!({})).await?;
    app.await_verdict("NotEnoughData", "no current reading")
        .await?;
    app.ensure_writes("resize", 0)?;
    app.bed.signal(agent, "neap-agent", "CONT")?;
    let after = app.await_container(|one| one.bytes < 100 * MIB).await?;
    ensure!(after.bytes == 32 * MIB, "{after:?}");
    app.finish().await
}

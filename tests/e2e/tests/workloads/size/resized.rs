//! Pods that shrink and grow in place.

use std::time::Duration;

use anyhow::{Result, ensure};
use neap_e2e::{ready_if, service};
use serde_json::json;

use super::app::{
    App, MIB, NAME, SETTLE, deployment, memory_of, mode, oversized, pod_spec, policy,
};

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn an_oversized_pod_shrinks_while_it_serves_and_another_gets_the_room() -> Result<()> {
    // Two do not fit on the node, whatever its size.
    let memory = (memory_of("node1").await? / 100 * 51).to_string();
    let mut object = deployment(
        "serve",
        json!({"limits": {"cpu": "400m", "memory": memory}}),
    );
    let app = App::start("shrink", &object).await?;
    let before = app.containers().await?.remove(0);
    app.add("v1", "Pod", pod_spec(&mut object).take()).await?;
    app.kubectl(&format!(
        "wait pod/{NAME} --for condition=PodScheduled=False --timeout 2m"
    ))
    .await?;
    app.apply(&service(NAME)).await?;
    let send = || {
        app.bed
            .drive(&app.namespace, NAME, 10.0, Duration::from_secs(1))
    };
    app.poll("the Service", || async {
        ready_if(send().await?.failed, |failed| *failed == 0)
    })
    .await?;

    let serving = async {
        loop {
            if let Some(failure) = send().await?.first_failure {
                anyhow::bail!("a request failed: {failure}");
            }
        }
    };
    let shrinking = async {
        let mut spec = policy(json!({"minAllowed": {"cpu": "200m"}}));
        app.set_vpa(spec.clone()).await?;
        let kept = app.await_container(|one| one.millicores == 200).await?;
        app.await_verdict("MemoryLimit", "InPlaceOrRecreate")
            .await?;
        ensure!(kept.memory_limit == before.memory_limit, "{kept:?}");

        spec["updatePolicy"] = json!({"updateMode": "InPlaceOrRecreate"});
        app.set_vpa(spec).await?;
        let after = app
            .await_container(|one| one.bytes == 32 * MIB && one.millicores == 200)
            .await?;
        ensure!(
            after.id == before.id && after.memory_limit == Some(after.bytes),
            "{before:?}, {after:?}"
        );
        app.kubectl(&format!(
            "wait pod/{NAME} --for condition=Ready --timeout 2m"
        ))
        .await?;
        app.await_verdict("Applied", "").await
    };
    tokio::select! {
        result = Box::pin(serving) => result,
        result = Box::pin(shrinking) => result,
    }?;
    let events = app
        .kubectl("get events --field-selector reason=Resized")
        .await?;
    ensure!(events.contains("-> 32Mi"), "{events}");
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_container_that_was_oom_killed_grows_until_it_survives() -> Result<()> {
    let object = deployment(
        "hold 100 --start-ms 5000",
        json!({"limits": {"memory": "64Mi"}}),
    );
    let app = App::start("oom", &object).await?;
    app.await_size(|size| size["data"]["oomKills"].as_u64() > Some(0))
        .await?;
    app.set_vpa(json!({})).await?;

    // The status is no proof: the kubelet may report a limit that the pod's cgroup does not have.
    app.await_size(|size| size["heldMemory"].as_u64() > Some(100 * MIB))
        .await?;
    let grown = app
        .await_container(|one| one.memory_limit > Some(100 * MIB))
        .await?;
    tokio::time::sleep(SETTLE).await;
    let later = app.await_container(|_| true).await?;
    ensure!(
        later.id == grown.id && later.bytes == grown.bytes && later.bytes < 400 * MIB,
        "{grown:?}, {later:?}"
    );
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_new_pod_is_sized_in_the_mode_initial() -> Result<()> {
    let app = App::start("initial", &oversized()).await?;
    app.await_history().await?;
    app.scale(0).await?;
    app.set_vpa(mode("Initial")).await?;
    app.scale(1).await?;
    app.await_container(|one| one.bytes == 32 * MIB).await?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn memory_stays_above_what_the_container_holds() -> Result<()> {
    let app = App::start(
        "held",
        &deployment("hold 100", json!({"limits": {"memory": "400Mi"}})),
    )
    .await?;
    let before = app.containers().await?.remove(0);
    app.set_vpa(policy(json!({"maxAllowed": {"memory": "50Mi"}})))
        .await?;
    app.await_verdict("MemoryInUse", "").await?;
    let after = app.await_container(|one| one.bytes < 150 * MIB).await?;
    ensure!(
        after.bytes > 100 * MIB && after.id == before.id,
        "{before:?}, {after:?}"
    );
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_pause_stops_resizes() -> Result<()> {
    let app = App::start("pause", &oversized()).await?;
    app.neap("pause").await?;
    app.await_history().await?;
    app.set_vpa(mode("InPlace")).await?;
    app.await_verdict("Paused", "").await?;
    app.ensure_writes("resize", 0)?;
    app.neap("resume").await?;
    app.await_container(|one| one.bytes == 32 * MIB).await?;
    app.finish().await
}

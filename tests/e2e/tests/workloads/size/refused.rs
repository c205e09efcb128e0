//! Resizes that the pod, its namespace or the API server forbids.

use anyhow::{Result, ensure};
use neap_e2e::ready_if;
use serde_json::json;

use super::app::{App, MIB, SETTLE, deployment, mode, oversized, pod_spec, policy};

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_full_quota_is_named_and_the_pod_grows_once_there_is_room() -> Result<()> {
    let app = App::start("quota", &oversized()).await?;
    let set_quota = |memory: &str| {
        app.add(
            "v1",
            "ResourceQuota",
            json!({"hard": {"requests.memory": memory}}),
        )
    };
    set_quota("120Mi").await?;
    app.kubectl("wait quota --all --for jsonpath={.status.used} --timeout 2m")
        .await?;
    app.set_vpa(policy(json!({"minAllowed": {"memory": "200Mi"}})))
        .await?;
    app.await_verdict("QuotaExceeded", "quota").await?;
    set_quota("1Gi").await?;
    app.await_container(|one| one.bytes == 200 * MIB).await?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_pod_shrinks_as_far_as_a_limit_range_allows() -> Result<()> {
    let app = App::start("range", &oversized()).await?;
    app.add(
        "v1",
        "LimitRange",
        json!({"limits": [{"type": "Container", "min": {"memory": "70Mi"}}]}),
    )
    .await?;
    app.set_vpa(policy(json!({"maxAllowed": {"memory": "40Mi"}})))
        .await?;
    app.await_container(|one| one.bytes == 70 * MIB).await?;
    app.await_verdict("LimitRange", "min").await?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_pod_keeps_its_qos_class_and_is_not_recreated() -> Result<()> {
    let app = App::start("qos", &deployment("wait", json!({}))).await?;
    app.set_vpa(mode("Recreate")).await?;
    app.await_verdict("QosClass", "BestEffort").await?;
    app.await_condition("RecreationSkipped", "QosClass", "never evicts")
        .await?;
    app.ensure_writes("resize", 0)?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_resource_that_needs_a_restart_is_left_alone() -> Result<()> {
    let mut object = oversized();
    pod_spec(&mut object)["containers"][0]["resizePolicy"] =
        json!([{"resourceName": "memory", "restartPolicy": "RestartContainer"}]);
    let app = App::start("restart", &object).await?;
    let before = app.containers().await?.remove(0);
    app.set_vpa(mode("InPlaceOrRecreate")).await?;
    let after = app.await_container(|one| one.millicores < 40).await?;
    app.await_verdict("RestartRequired", "memory").await?;
    ensure!(
        after.id == before.id && after.bytes == before.bytes,
        "{before:?}, {after:?}"
    );
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_size_above_that_of_the_node_is_infeasible_and_not_repeated() -> Result<()> {
    let app = App::start("huge", &oversized()).await?;
    app.set_vpa(policy(
        json!({"minAllowed": {"memory": "50Ti"}, "controlledResources": ["memory"]}),
    ))
    .await?;
    let attempts = || {
        anyhow::Ok(
            app.writes()?
                .iter()
                .filter(|write| write.resource == "resize")
                .count(),
        )
    };
    let minor: u32 = app.bed.client.apiserver_version().await?.minor.parse()?;
    if minor >= 36 {
        app.await_verdict("Infeasible", "allocatable").await?;
    } else {
        // The API server accepts the resize, and the kubelet refuses it.
        app.await_verdict("Infeasible", "enough capacity").await?;
        app.poll("the resize to be taken back", || async {
            ready_if(app.ensure_writes("resize", 2).is_ok(), |done| *done)
        })
        .await?;
    }
    let before = attempts()?;
    tokio::time::sleep(SETTLE).await;
    ensure!(attempts()? == before, "{:#?}", app.writes()?);
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_container_with_the_options_of_a_jvm_keeps_its_memory_limit() -> Result<()> {
    let mut object = deployment(
        "wait",
        json!({"limits": {"cpu": "100m", "memory": "100Mi"}}),
    );
    pod_spec(&mut object)["containers"][0]["env"] =
        json!([{"name": "JAVA_TOOL_OPTIONS", "value": "-XX:MaxRAMPercentage=75"}]);
    let app = App::start("heap", &object).await?;
    let mut spec = policy(json!({"controlledResources": ["memory"]}));
    spec["updatePolicy"] = json!({"updateMode": "InPlace"});
    app.set_vpa(spec).await?;
    app.await_verdict("MemoryLimit", "heap").await?;
    app.ensure_writes("resize", 0)?;
    app.finish().await
}

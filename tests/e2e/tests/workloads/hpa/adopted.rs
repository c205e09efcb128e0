//! Adoption: at any time, either the controller or Neap scales.

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::app::{App, Metric, NAME, ONE_SYNC, Writer};
use crate::commands::{ensure_failed, kubectl, neap};
use crate::manifests::manifest;

#[tokio::test]
#[ignore = "needs a bed, NEAP_MANIFESTS: tests/run hpa --adopted"]
async fn the_hpa_of_a_user_is_explained_adopted_and_handed_back() -> Result<()> {
    let manifest = manifest("native-hpa.yaml")?;
    let mut app = App::without_hpa("manifest", Metric::Cpu).await?;
    let file = format!("-n {} -f '{}'", app.namespace, manifest.display());
    kubectl(&format!("apply {file}")).await?;
    app.await_condition("ValidMetricFound").await?;
    app.scales(16, 2, Writer::Controller).await?;
    let explanation: Value = serde_json::from_str(&app.neap("explain -o json").await?)?;
    ensure!(explanation["leads"][0]["to"] == 2, "{explanation}");
    let table = app.neap("get").await?;
    ensure!(table.contains("%/50%"), "{table}");
    let differences = app.neap("diff").await?;
    ensure!(differences.contains("1 -> 2"), "{differences}");

    app.adopt().await?;
    app.scales(35, 4, Writer::Neap).await?;
    sleep(ONE_SYNC).await;
    app.ensure_writes(|write| Writer::Neap.sent(write))?;

    // Both enforce a changed bound.
    for (min, max, replicas) in [(5, 10, 5), (1, 2, 2)] {
        app.forget_writes();
        app.edit_hpa(json!({"spec": {"minReplicas": min, "maxReplicas": max}}))
            .await?;
        app.await_replicas(replicas).await?;
        app.ensure_writes(|write| write.replicas == replicas)?;
    }

    app.neap("handback").await?;
    app.forget_writes();
    app.edit_hpa(json!({"spec": {"maxReplicas": 3}})).await?;
    app.scales(35, 3, Writer::Controller).await?;
    let annotations = kubectl(&format!(
        "get {file} -o 'jsonpath={{.metadata.annotations}}'"
    ))
    .await?;
    ensure!(!annotations.contains("neap.dev/"), "{annotations}");
    app.remove().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --adopted"]
async fn neap_scales_on_pods_object_and_external_metrics() -> Result<()> {
    let cases = [Metric::Pods, Metric::Object, Metric::External].map(|metric| async move {
        let mut app = App::start(&format!("adopted-{metric:?}"), metric).await?;
        app.adopt().await?;
        app.scales(25, 3, Writer::Neap).await?;
        app.scales(5, 1, Writer::Neap).await?;
        app.await_event("SuccessfulRescale", "").await?;
        app.remove().await
    });
    try_join_all(cases).await.map(drop)
}

/// Neap is usually first, which would hide a controller that still scales. Here Neap has to stand still too.
#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --adopted"]
async fn a_disabled_controller_does_not_write_although_it_wants_to() -> Result<()> {
    let mut app = App::start("disabled", Metric::External).await?;
    app.scales(15, 2, Writer::Controller).await?;
    let disabled = json!({"selectPolicy": "Disabled"});
    app.edit_hpa(json!({
        "metadata": {"annotations": {"neap.dev/adopt": "scaleUp=Disabled,scaleDown=Disabled"}},
        "spec": {"behavior": {"scaleUp": disabled, "scaleDown": disabled}}}))
        .await?;
    app.await_event("Adopted", "").await?;
    app.forget_writes();
    for (load, reason) in [(45, "ScaleUpLimit"), (5, "ScaleDownLimit")] {
        app.set_load(load).await?;
        app.await_condition(reason).await?;
    }
    app.ensure_writes(|_| false)?;
    app.remove().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --adopted"]
async fn with_only_the_annotation_the_controller_goes_on_scaling() -> Result<()> {
    let mut app = App::start("refused", Metric::External).await?;
    let annotations = json!({"neap.dev/adopt": "scaleUp=Max,scaleDown=Max"});
    app.edit_hpa(json!({"metadata": {"annotations": annotations}}))
        .await?;
    app.await_event("AdoptionRefused", "must be Disabled in both directions")
        .await?;
    app.scales(15, 2, Writer::Controller).await?;
    app.remove().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --adopted"]
async fn neap_does_not_scale_while_the_target_has_a_second_hpa() -> Result<()> {
    let mut app = App::start("two", Metric::External).await?;
    app.adopt().await?;
    let mut rival = app.hpa();
    rival["metadata"]["name"] = json!("rival");
    app.apply(&rival).await?;
    app.await_event("AdoptionRefused", "rival").await?;
    app.await_condition("AmbiguousSelector").await?;
    app.set_load(15).await?;
    sleep(ONE_SYNC).await;
    app.ensure_writes(|_| false)?;

    kubectl(&format!("-n {} delete hpa rival", app.namespace)).await?;
    app.scales(15, 2, Writer::Neap).await?;
    app.remove().await
}

/// The test makes Flagger's edits itself. The original HPA is `web`, and its copy scales the Deployment.
#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --adopted"]
async fn the_copy_of_flagger_is_scaled_after_a_promotion_and_after_a_handback() -> Result<()> {
    let mut app = App::without_hpa("flagger", Metric::External).await?;
    let (mut original, mut copy) = (app.hpa(), app.hpa());
    original["metadata"]["name"] = json!("web");
    original["spec"]["scaleTargetRef"]["name"] = json!(format!("{NAME}-canary"));
    // The garbage collector leaves an object alone while the kind of its owner is unknown.
    copy["metadata"] = json!({"name": "web-primary", "ownerReferences": [
        {"apiVersion": "flagger.app/v1beta1", "kind": "Canary", "name": "web", "uid": "fake", "controller": true}]});
    app.apply(&original).await?;
    app.apply(&copy).await?;
    let web = format!("hpa/web -n {}", app.namespace);
    ensure_failed(neap(&format!("adopt {web}")).await, "Flagger copies")?;
    neap(&format!("adopt {web} --force")).await?;

    for direction in ["scaleUp", "scaleDown"] {
        copy["spec"]["behavior"][direction]["selectPolicy"] = json!("Disabled");
    }
    app.apply(&copy).await?;
    app.scales(15, 2, Writer::Neap).await?;

    neap(&format!("handback {web}")).await?;
    app.forget_writes();
    app.scales(25, 3, Writer::Controller).await?;
    app.remove().await
}

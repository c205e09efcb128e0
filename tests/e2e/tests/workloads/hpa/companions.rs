//! The HPAs of ScaledObjects. The controller syncs every second, and must never write a scale.

use std::time::Duration;

use anyhow::{Result, ensure};
use kube::api::{DynamicObject, PostParams};
use kube::{Api, ResourceExt};
use neap_e2e::{COORDINATOR, NEAP, ready_if, scaled_object};
use serde_json::{Value, json};

use super::app::{App, EXTERNAL_METRIC, Metric, NAME, TIMEOUT, Writer, poll};
use crate::commands::{ensure_failed, kubectl};

const HPA: &str = "keda-hpa-php-apache";

/// Returns a ScaledObject with one replica for each 10 of the load.
fn object(mut spec: Value) -> Value {
    let triggers = json!([{"type": "kubernetes-resource", "metadata": {
        "resourceKind": "ConfigMap", "resourceName": "load", "key": "total", "targetValue": "10"}}]);
    spec["pollingInterval"] = json!(1);
    spec["cooldownPeriod"] = json!(1);
    spec["advanced"]["horizontalPodAutoscalerConfig"]["behavior"] =
        json!({"scaleDown": {"stabilizationWindowSeconds": 0}});
    scaled_object(NAME, "Deployment", NAME, triggers, spec)
}

fn limits(min: i64, max: i64) -> Value {
    json!({"minReplicaCount": min, "maxReplicaCount": max})
}

async fn start(name: &str, spec: Value) -> Result<App> {
    let app = App::without_hpa(&format!("companion-{name}"), Metric::External).await?;
    app.apply(&object(spec)).await?;
    await_hpa(&app, HPA, is_companion).await?;
    Ok(app)
}

async fn edit(app: &App, patch: Value) -> Result<()> {
    app.bed
        .merge(
            "keda.sh/v1alpha1",
            "ScaledObject",
            &app.namespace,
            NAME,
            patch,
        )
        .await
}

async fn annotate(app: &App, key: &str, value: Option<&str>) -> Result<()> {
    edit(app, json!({"metadata": {"annotations": {key: value}}})).await
}

fn hpas(app: &App) -> Result<Api<DynamicObject>> {
    app.bed
        .objects("autoscaling/v2", "HorizontalPodAutoscaler", &app.namespace)
}

/// Waits until an HPA satisfies `ok`. A missing one is null.
async fn await_hpa(app: &App, name: &str, ok: impl Fn(&Value) -> bool) -> Result<Value> {
    let (api, what) = (hpas(app)?, format!("the HPA {}/{name}", app.namespace));
    poll(&what, || async {
        ready_if(serde_json::to_value(api.get_opt(name).await?)?, &ok)
    })
    .await
}

fn is_companion(hpa: &Value) -> bool {
    let is_disabled =
        |direction: &str| hpa["spec"]["behavior"][direction]["selectPolicy"] == "Disabled";
    hpa["metadata"]["labels"]["neap.dev/companion"] == "true"
        && hpa["metadata"]["ownerReferences"][0]["name"] == NAME
        && is_disabled("scaleUp")
        && is_disabled("scaleDown")
}

/// Waits until the controller has observed `replicas`, and the HPA has these bounds.
async fn settles(app: &App, replicas: i64, (min, max): (i64, i64)) -> Result<()> {
    await_hpa(app, HPA, |hpa| {
        hpa["status"]["currentReplicas"].as_i64().unwrap_or(0) == replicas
            && hpa["spec"]["minReplicas"] == min
            && hpa["spec"]["maxReplicas"] == max
    })
    .await?;
    app.ensure_writes(|write| Writer::Neap.sent(write))
}

/// Gives the controller a few more syncs, and checks that only Neap has written.
async fn finish(app: App) -> Result<()> {
    tokio::time::sleep(Duration::from_secs(3)).await;
    ensure!(!app.writes()?.is_empty(), "the audit log has no writes");
    app.ensure_writes(|write| Writer::Neap.sent(write))?;
    app.remove().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --companions"]
async fn the_hpa_shows_the_trigger_and_is_restored_and_renamed() -> Result<()> {
    let mut app = start("shown", limits(0, 3)).await?;
    app.await_replicas(0).await?;
    app.scales(16, 2, Writer::Neap).await?;
    await_hpa(&app, HPA, |hpa| {
        let shown = &hpa["status"]["currentMetrics"][0]["external"];
        shown["metric"]["name"] == EXTERNAL_METRIC && shown["current"]["averageValue"] == "8"
    })
    .await?;
    for change in [
        r#"patch hpa -p '{"spec": {"maxReplicas": 9, "behavior": null}}'"#,
        r#"patch hpa -p '{"metadata": {"ownerReferences": null}}'"#,
        "delete hpa --wait=false",
    ] {
        kubectl(&format!("-n {} {change} {HPA}", app.namespace)).await?;
        await_hpa(&app, HPA, is_companion).await?;
        settles(&app, 2, (1, 3)).await?;
    }
    let advanced = json!({"horizontalPodAutoscalerConfig": {"name": "renamed"}});
    edit(&app, json!({"spec": {"advanced": advanced}})).await?;
    await_hpa(&app, "renamed", is_companion).await?;
    await_hpa(&app, HPA, Value::is_null).await?;
    let path = format!(
        "/apis/keda.sh/v1alpha1/namespaces/{}/scaledobjects/{NAME}",
        app.namespace
    );
    app.await_answer(&path, |object| object["status"]["hpaName"] == "renamed")
        .await?;
    finish(app).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --companions"]
async fn only_neap_applies_new_limits_and_a_schedule() -> Result<()> {
    let app = start("limits", limits(1, 1)).await?;
    edit(&app, json!({"spec": limits(2, 2)})).await?;
    settles(&app, 2, (2, 2)).await?;
    // One of the two always applies.
    let periods = [("0 0 * * *", "0 12 * * *"), ("0 12 * * *", "0 0 * * *")].map(|(start, end)| {
        json!({"start": start, "end": end, "timezone": "Etc/UTC", "minReplicaCount": 3, "maxReplicaCount": 4})
    });
    let schedule = json!(periods).to_string();
    annotate(&app, "neap.dev/replica-schedule", Some(&schedule)).await?;
    settles(&app, 3, (2, 4)).await?;
    annotate(&app, "neap.dev/replica-schedule", None).await?;
    settles(&app, 2, (2, 2)).await?;
    finish(app).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --companions"]
async fn only_neap_applies_an_idle_count_and_a_fallback() -> Result<()> {
    let mut spec = limits(2, 3);
    spec["idleReplicaCount"] = json!(1);
    spec["fallback"] = json!({"failureThreshold": 1, "replicas": 3});
    let mut app = start("idle", spec).await?;
    for (load, replicas) in [(5, 2), (0, 1), (5, 2)] {
        app.set_load(load).await?;
        settles(&app, replicas, (1, 3)).await?;
    }
    kubectl(&format!("-n {} delete configmap load", app.namespace)).await?;
    settles(&app, 3, (1, 3)).await?;
    finish(app).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --companions"]
async fn a_pause_outside_the_bounds_is_not_undone() -> Result<()> {
    let app = start("pause", limits(1, 1)).await?;
    annotate(&app, "autoscaling.keda.sh/paused-replicas", Some("2")).await?;
    app.await_replicas(2).await?;
    ensure!(hpas(&app)?.get_opt(HPA).await?.is_none(), "the HPA remains");
    annotate(&app, "autoscaling.keda.sh/paused-replicas", None).await?;
    settles(&app, 1, (1, 1)).await?;
    finish(app).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --companions"]
async fn restored_replicas_outside_the_bounds_stay() -> Result<()> {
    let mut spec = limits(2, 3);
    spec["advanced"] = json!({"restoreToOriginalReplicaCount": true});
    let app = start("restore", spec).await?;
    settles(&app, 2, (2, 3)).await?;
    kubectl(&format!(
        "-n {} delete scaledobject {NAME} --wait=false",
        app.namespace
    ))
    .await?;
    app.await_replicas(1).await?;
    ensure!(hpas(&app)?.get_opt(HPA).await?.is_none(), "the HPA remains");
    finish(app).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --companions"]
async fn a_transferred_hpa_and_one_of_keda_are_kept() -> Result<()> {
    let mut app = App::start("companion-kept", Metric::External).await?;
    let uid = json!(hpas(&app)?.get(NAME).await?.uid());
    let mut object = object(limits(1, 3));
    object["spec"]["advanced"]["horizontalPodAutoscalerConfig"]["name"] = json!(NAME);
    let transfer = "scaledobject.keda.sh/transfer-hpa-ownership";
    object["metadata"]["annotations"][transfer] = json!("true");
    app.apply(&object).await?;
    await_hpa(&app, NAME, is_companion).await?;
    annotate(&app, transfer, None).await?;

    // This is how KEDA leaves it.
    app.edit_hpa(
        json!({"metadata": {"labels": {"neap.dev/companion": null}}, "spec": {"behavior": null}}),
    )
    .await?;
    let kept = await_hpa(&app, NAME, is_companion).await?;
    ensure!(kept["metadata"]["uid"] == uid, "replaced: {kept}");
    app.scales(16, 2, Writer::Neap).await?;
    finish(app).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --companions"]
async fn the_coordinators_may_write_no_other_hpa() -> Result<()> {
    let app = start("policy", limits(1, 1)).await?;
    let account = format!("system:serviceaccount:{NEAP}:neap-coordinator");
    let mut config = kube::Config::infer().await?;
    config.auth_info.impersonate = Some(account);
    let client = kube::Client::try_from(config)?;
    let path = format!(
        "/apis/autoscaling/v2/namespaces/{}/horizontalpodautoscalers",
        app.namespace
    );
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let create = async |hpa: &Value| -> Result<String> {
        let request = kube::core::Request::new(&path).create(&dry_run, serde_json::to_vec(hpa)?)?;
        Ok(client.request_text(request).await?)
    };
    let mut allowed = await_hpa(&app, HPA, is_companion).await?;
    allowed["metadata"]["name"] = json!("other");
    allowed["metadata"]["resourceVersion"] = Value::Null;
    create(&allowed).await?;
    for (part, field, refusal) in [
        ("metadata", "labels", "have the label"),
        ("metadata", "ownerReferences", "belong to a ScaledObject"),
        ("spec", "behavior", "disabled in both directions"),
    ] {
        let mut hpa = allowed.clone();
        hpa[part][field] = Value::Null;
        ensure_failed(create(&hpa).await, refusal)?;
    }
    allowed["metadata"]["name"] = json!(HPA);
    for field in ["kind", "name"] {
        let mut hpa = allowed.clone();
        hpa["spec"]["scaleTargetRef"][field] = json!("other");
        let request =
            kube::core::Request::new(&path).replace(HPA, &dry_run, serde_json::to_vec(&hpa)?)?;
        let answer = client.request_text(request).await;
        ensure_failed(answer.map_err(anyhow::Error::from), "at another workload")?;
    }
    app.remove().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --companions"]
async fn zz_the_next_leader_completes_a_change_of_the_bounds() -> Result<()> {
    let app = start("failover", limits(1, 1)).await?;
    let coordinators = app.bed.await_healthy(3, TIMEOUT).await?;
    edit(&app, json!({"spec": limits(2, 3)})).await?;
    await_hpa(&app, HPA, |hpa| hpa["spec"]["maxReplicas"] == 3).await?;
    app.bed.kill(&coordinators[0].pod, COORDINATOR)?;
    settles(&app, 2, (2, 3)).await?;
    app.bed.await_healthy(3, TIMEOUT).await?;
    finish(app).await
}

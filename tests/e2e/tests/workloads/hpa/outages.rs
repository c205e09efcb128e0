//! HPAs while their adapter, the leader or all coordinators are down.

use anyhow::{Result, ensure};
use neap_e2e::{COORDINATOR, COORDINATOR_PODS, NEAP, ready_if};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::app::{App, Metric, NAME, ONE_SYNC, TIMEOUT, Writer, poll};
use crate::commands::{ensure_failed, kubectl, neap, undo_with_kubectl};

const API_SERVICE: &str = "v1beta1.external.metrics.k8s.io";

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --outages"]
async fn zz_an_adapter_that_is_down_keeps_its_api_and_causes_no_scale_down() -> Result<()> {
    let mut app = App::start("adapter", Metric::External).await?;
    app.adopt().await?;
    app.scales(25, 3, Writer::Neap).await?;
    app.forget_writes();

    // This is what applying the manifest of an adapter does. Its pods never start.
    let patch = json!({"spec": {"service": {"namespace": app.namespace, "name": "other"},
        "caBundle": null, "insecureSkipTLSVerify": true}});
    kubectl(&format!(
        "patch apiservice {API_SERVICE} --type merge -p '{patch}'"
    ))
    .await?;
    let remove_adapter = undo_with_kubectl(format!("delete apiservice {API_SERVICE}"));
    app.await_event("FailedGetExternalMetric", "").await?;
    app.set_load(5).await?;
    sleep(ONE_SYNC).await;
    // Without its owner, the APIService also survives an uninstall of Neap.
    let is_released = |object: &Value| {
        object["metadata"]["ownerReferences"].is_null()
            && object["spec"]["service"]["name"] == "other"
    };
    let path = format!("/apis/apiregistration.k8s.io/v1/apiservices/{API_SERVICE}");
    app.await_answer(&path, is_released).await?;
    app.ensure_writes(|_| false)?;
    remove_adapter.run().await?;

    // Now the API is free, and Neap serves it again.
    app.scales(5, 1, Writer::Neap).await?;
    app.remove().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --outages"]
async fn zz_the_next_leader_goes_on_without_a_scale_down() -> Result<()> {
    let mut app = App::start("failover", Metric::Object).await?;
    app.adopt().await?;
    app.scales(15, 2, Writer::Neap).await?;
    let first = app.writes()?[0].leader();
    app.forget_writes();

    let coordinators = app.bed.await_healthy(3, TIMEOUT).await?;
    app.bed.kill(&coordinators[0].pod, COORDINATOR)?;
    sleep(ONE_SYNC).await;
    app.scales(25, 3, Writer::Neap).await?;
    app.ensure_writes(|write| write.replicas == 3 && write.leader() > first)?;
    app.bed.await_healthy(3, TIMEOUT).await?;
    app.remove().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --outages"]
async fn zz_without_any_coordinator_an_hpa_is_named_and_handed_back() -> Result<()> {
    let mut app = App::start("handback", Metric::Cpu).await?;
    app.adopt().await?;
    let scale = format!("-n {NEAP} scale statefulset {COORDINATOR} --replicas");
    kubectl(&format!("{scale} 0")).await?;
    let restart = undo_with_kubectl(format!("{scale} 3"));
    poll("the end of all coordinators", || async {
        ready_if(app.bed.pods(NEAP, COORDINATOR_PODS).await?.len(), |pods| {
            *pods == 0
        })
    })
    .await?;
    app.set_load(16).await?;
    let name = format!("{}/{NAME}", app.namespace);
    ensure_failed(neap(&format!("doctor -n {NEAP}")).await, &name)?;
    app.await_condition("ScaleUpLimit").await?;
    app.ensure_writes(|_| false)?;

    let output = neap("handback --hpas -A").await?;
    ensure!(output.contains("handed back"), "{output}");
    app.scales(16, 2, Writer::Controller).await?;
    restart.run().await?;
    app.bed.await_healthy(3, TIMEOUT).await?;
    app.remove().await
}

/// Argo CD reports an HPA as degraded after one failed request.
#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --outages"]
async fn zz_the_controller_misses_no_metric_while_the_leader_is_replaced() -> Result<()> {
    let (rate, external) = tokio::try_join!(
        Box::pin(App::without_hpa("replaced-rate", Metric::Pods)),
        Box::pin(App::start("replaced-external", Metric::External)),
    )?;
    let mut hpa = rate.hpa();
    hpa["spec"]["metrics"][0]["pods"]["metric"] = json!({"name": "vllm:request_success"});
    rate.apply(&hpa).await?;
    let active_since = async || {
        let mut times = Vec::new();
        for app in [&rate, &external] {
            app.await_condition("ValidMetricFound").await?;
            let since = r#"{.status.conditions[?(@.type=="ScalingActive")].lastTransitionTime}"#;
            times.push(
                kubectl(&format!(
                    "-n {} get hpa {NAME} -o 'jsonpath={since}'",
                    app.namespace
                ))
                .await?,
            );
        }
        anyhow::Ok(times)
    };
    let before = active_since().await?;

    let leader = rate.bed.await_healthy(3, TIMEOUT).await?[0].name();
    let label = format!("statefulset.kubernetes.io/pod-name={leader}");
    rate.bed.delete_pods(NEAP, &label).await?;
    rate.bed.await_healthy(3, TIMEOUT).await?;
    sleep(ONE_SYNC).await;
    let after = active_since().await?;
    ensure!(
        after == before && !after.contains(&String::new()),
        "ScalingActive had been true since {before:?}, and now since {after:?}"
    );
    rate.remove().await?;
    external.remove().await
}

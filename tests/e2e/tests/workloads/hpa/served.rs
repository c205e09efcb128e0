//! The custom and external metrics APIs, through the API server.

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::app::{App, EXTERNAL_METRIC, Metric, Writer};
use crate::commands::{ensure_failed, kubectl};

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --served"]
async fn the_controller_scales_on_pods_object_and_external_metrics() -> Result<()> {
    let cases = [Metric::Pods, Metric::Object, Metric::External].map(|metric| async move {
        let mut app = App::start(&format!("served-{metric:?}"), metric).await?;
        app.scales(25, 3, Writer::Controller).await?;
        app.scales(5, 1, Writer::Controller).await?;
        app.remove().await
    });
    try_join_all(cases).await.map(drop)
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --served"]
async fn kubectl_discovers_both_apis() -> Result<()> {
    // This fails if the discovery of any group does.
    kubectl("api-resources").await?;
    let versions = kubectl("api-versions").await?;
    for version in [
        "custom.metrics.k8s.io/v1beta1",
        "custom.metrics.k8s.io/v1beta2",
        "external.metrics.k8s.io/v1beta1",
    ] {
        ensure!(versions.contains(version), "{versions}");
        let list: Value =
            serde_json::from_str(&kubectl(&format!("get --raw /apis/{version}")).await?)?;
        ensure!(
            list["groupVersion"] == version && list["resources"][0].is_object(),
            "{list}"
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --served"]
async fn callers_read_metrics_only_where_they_have_the_right() -> Result<()> {
    let external = format!("{EXTERNAL_METRIC}?labelSelector=scaledobject.keda.sh/name=source");
    for (metric, group, version, resource) in [
        (
            Metric::Pods,
            "custom.metrics.k8s.io",
            "v1beta2",
            "pods/*/fake_gauge",
        ),
        (
            Metric::External,
            "external.metrics.k8s.io",
            "v1beta1",
            &external,
        ),
    ] {
        let mut app = App::without_hpa(&format!("rights-{metric:?}"), metric).await?;
        app.set_load(7).await?;
        let own = &app.namespace;
        let path =
            |namespace: &str| format!("/apis/{group}/{version}/namespaces/{namespace}/{resource}");
        let read = |namespace: &str| format!("--as tenant get --raw '{}'", path(namespace));
        let has_load = |list: &Value| list["items"][0]["value"] == "7";
        app.await_answer(&path(own), has_load).await?;
        ensure_failed(kubectl(&read(own)).await, "Forbidden")?;

        let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
            "metadata": {"name": "reader"},
            "rules": [{"apiGroups": [group], "resources": ["*"], "verbs": ["get", "list"]}]});
        app.apply(&role).await?;
        kubectl(&format!(
            "-n {own} create rolebinding reader --role reader --user tenant"
        ))
        .await?;
        ensure_failed(kubectl(&read("default")).await, "Forbidden")?;
        let list = kubectl(&read(own)).await?;
        ensure!(has_load(&serde_json::from_str(&list)?), "{list}");
        app.remove().await?;
    }
    Ok(())
}

//! Routes on a real API server, through the port with TLS.

use anyhow::{Result, ensure};
use neap_e2e::{Bed, ready_if, until};
use serde_json::{Value, json};

use crate::app::{Client, PATIENCE, deploy};

fn route(host: &str, path: &str, response: &Value) -> Value {
    json!({
        "apiVersion": "http.keda.sh/v1beta1", "kind": "InterceptorRoute", "metadata": {"name": "web"},
        "spec": {
            "target": {"service": "web", "port": 80},
            "rules": [{"hosts": [host], "paths": [{"value": path}]}],
            "scalingMetric": {"concurrency": {"targetValue": 1}},
            "staticRoutes": [{"rules": [{"paths": [{"value": "/login"}]}], "response": response}],
            "coldStart": {"fallback": {"service": {"name": "sorry", "port": 80}}},
            "timeouts": {"readiness": "100ms"},
        },
    })
}

async fn await_reason(bed: &Bed, ns: &str, reason: &str) -> Result<Value> {
    let routes = bed.objects("http.keda.sh/v1beta1", "InterceptorRoute", ns)?;
    until(reason, PATIENCE, || async {
        ready_if(routes.get("web").await?.data, |route| {
            route["status"]["conditions"][0]["reason"] == reason
        })
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "http"]
async fn page_and_fallback_answer_although_another_namespace_names_the_host() -> Result<()> {
    let (bed, other, owner) = (Bed::connect().await?, "http-other", "http-owner");
    for ns in [other, owner] {
        bed.namespace(ns).await?;
        deploy(&bed, ns, "web", 0, "--start-ms=0").await?;
    }
    let forged = json!({"body": "forged"});
    bed.apply(other, &route("other", "/", &forged)).await?;
    deploy(&bed, owner, "sorry", 1, "--start-ms=0").await?;
    let pages = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "data": {"login": "genuine"},
        "metadata": {"name": "pages", "labels": {"http.keda.sh/response-body": "true"}},
    });
    bed.apply(owner, &pages).await?;
    let page = json!({"bodyFromConfigMap": {"name": "pages"}});
    bed.apply(owner, &route("shop", "/", &page)).await?;
    await_reason(&bed, owner, "Accepted").await?;
    // This route is older, and has the longer path.
    bed.apply(other, &route("shop", "/login", &forged)).await?;
    await_reason(&bed, other, "HostInUse").await?;

    let client = Client::new(&bed, "https", 8443).await?;
    until("an answer of the fallback", PATIENCE, || async {
        ready_if(client.answer("shop").await?, |answer| {
            answer["inFlight"] == 1
        })
    })
    .await?;
    let login = client.post("shop", "/login").await?.text().await?;
    ensure!(login == "genuine", "{login}");
    for ns in [other, owner] {
        bed.drop_namespace(ns).await;
    }
    Ok(())
}

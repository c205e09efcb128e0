//! Routes on a real API server, through the port with TLS.

use anyhow::{Result, ensure};
use neap_e2e::{Bed, ready_if, until};
use serde_json::{Value, json};

use crate::app::{Client, PATIENCE, deploy, stop_coordinators};
use crate::ingress::interceptors;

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
#[ignore = "needs a bed: tests/run http --cold"]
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

/// The bed has no webhook, so the typo gets in.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --cold"]
async fn typo_costs_neither_traffic_nor_host_after_all_coordinators_restart() -> Result<()> {
    let (bed, other, owner) = (Bed::connect().await?, "typo-other", "typo-owner");
    let mut genuine = route("typo", "/", &json!({"body": "genuine"}));
    for ns in [other, owner] {
        bed.namespace(ns).await?;
        deploy(&bed, ns, "web", 0, "--start-ms=0").await?;
        deploy(&bed, ns, "sorry", 0, "--start-ms=0").await?;
    }
    bed.apply(owner, &genuine).await?;
    await_reason(&bed, owner, "Accepted").await?;
    let forged = route("typo", "/", &json!({"body": "forged"}));
    bed.apply(other, &forged).await?;
    await_reason(&bed, other, "HostInUse").await?;
    genuine["metadata"]["annotations"] = json!({"neap.dev/max-requests-per-pod": "4O"});
    bed.apply(owner, &genuine).await?;
    let routes = bed.objects("http.keda.sh/v1beta1", "InterceptorRoute", owner)?;
    until("a condition that names the typo", PATIENCE, || async {
        let status = routes.get("web").await?.data["status"].to_string();
        ready_if(status, |status| status.contains("4O"))
    })
    .await?;

    let restart = stop_coordinators(&bed).await?;
    restart.run().await?;
    // Once this route answers, the interceptor has the routes of the new coordinators.
    let mut later = route("later", "/", &json!({"body": "later"}));
    later["metadata"]["name"] = json!("later");
    bed.apply(other, &later).await?;
    for interceptor in interceptors(&bed).await? {
        let client = Client::of_pod(&interceptor)?;
        until("the new route", PATIENCE, || async {
            let text = client.post("later", "/login").await?.text().await?;
            ready_if(text, |text| text == "later")
        })
        .await?;
        let login = client.post("typo", "/login").await?.text().await?;
        ensure!(login == "genuine", "{login}");
    }
    let status = &routes.get("web").await?.data["status"];
    ensure!(status["ownedHosts"] == json!(["typo"]), "{status}");
    await_reason(&bed, other, "HostInUse").await?;
    for ns in [other, owner] {
        bed.drop_namespace(ns).await;
    }
    Ok(())
}

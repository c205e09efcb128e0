//! The manual's example for the Gateway API, through a real Traefik.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use neap_e2e::{Bed, NEAP, ready_if, until};
use serde_json::json;

use crate::app::{Client, PATIENCE, await_zero, deploy, route};

/// The names of the example.
const NS: &str = "shop";
const HOST: &str = "example.com";
/// A port in the bed's own network.
const PORT: u16 = 18_080;

/// Returns the example, after the Gateway that it refers to.
fn manifests() -> Result<String> {
    let manual = std::fs::read_to_string("../../docs/guides/http.md")?;
    let mut blocks = manual
        .split("```")
        .filter_map(|block| block.strip_prefix("yaml"));
    let example = blocks.find(|block| block.contains("kind: HTTPRoute"));
    let class = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass", "metadata": {"name": "traefik"},
        "spec": {"controllerName": "traefik.io/gateway-controller"},
    });
    let gateway = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": {"name": "gateway", "namespace": NS},
        "spec": {"gatewayClassName": "traefik", "listeners": [{"name": "web", "protocol": "HTTP", "port": PORT}]},
    });
    let example = example.context("docs/guides/http.md has no HTTPRoute")?;
    // A bed has Neap in another namespace than the manual.
    let example = example.replace("namespace: neap", &format!("namespace: {NEAP}"));
    Ok(format!("---\n{class}\n---\n{gateway}\n---{example}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http"]
async fn a_request_through_an_http_route_wakes_the_workload() -> Result<()> {
    let bed = Bed::connect().await?;
    bed.namespace(NS).await?;
    deploy(&bed, NS, "web", 0, "--start-ms=0").await?;
    let mut route = route("web", 100, 1);
    route["spec"]["host"] = json!(HOST);
    bed.apply(NS, &route).await?;
    await_zero(&bed, NS, "web").await?;

    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, manifests()?)?;
    let kubectl = std::env::var("NEAP_BED_KUBECTL")?;
    let apply = format!("{kubectl} apply --filename {}", file.path().display());
    let applied = Command::new("sh").args(["-c", &apply]).output()?;
    ensure!(applied.status.success(), "{applied:?}");
    let _traefik = tokio::process::Command::new(std::env::var("NEAP_TRAEFIK")?)
        .arg(format!("--entrypoints.web.address=127.0.0.1:{PORT}"))
        .args([
            "--providers.kubernetesgateway",
            "--global.checknewversion=false",
        ])
        .kill_on_drop(true)
        .spawn()?;

    // Until Traefik has read the route, it answers 404 itself. The first request that it forwards has to succeed.
    let client = Client::at(format!("http://127.0.0.1:{PORT}"))?;
    let response = until("an answer through Traefik", PATIENCE, || async {
        ready_if(client.post(HOST, "/").await?, |response| {
            response.status() != 404
        })
    })
    .await?
    .error_for_status()?;
    ensure!(response.headers()["x-keda-http-cold-start"] == "true");
    bed.drop_namespace(NS).await;
    Ok(())
}

//! A route whose clients reach warm pods without an interceptor.

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use neap_e2e::{Bed, ready_if, until};
use serde_json::json;

use crate::app::{PATIENCE, await_zero, deploy, route};

const NS: &str = "http-bypass";

async fn await_path(bed: &Bed, path: &str) -> Result<()> {
    let slices = bed.objects("discovery.k8s.io/v1", "EndpointSlice", NS)?;
    until(path, PATIENCE, || async {
        let labels = slices.get("warm-bypass-neap").await?.metadata.labels;
        ready_if(labels.unwrap_or_default(), |labels| {
            labels["neap.dev/path"] == path
        })
    })
    .await?;
    Ok(())
}

/// Returns a client that keeps its connections.
fn client() -> Result<reqwest::Client> {
    Ok(reqwest::Client::builder()
        .no_proxy()
        .timeout(PATIENCE)
        .build()?)
}

/// Sends a request, and returns whether it went through an interceptor.
async fn is_intercepted(client: &reqwest::Client, url: &str) -> Result<bool> {
    let response = client
        .post(url)
        .header("host", "warm")
        .send()
        .await?
        .error_for_status()?;
    let is_intercepted = response.headers().contains_key("x-keda-http-cold-start");
    response.bytes().await?;
    Ok(is_intercepted)
}

/// Returns a client that has a connection to a pod.
async fn connect_directly(url: &str) -> Result<reqwest::Client> {
    let (client, _) = until("a direct answer", PATIENCE, || async {
        let client = client()?;
        let is_intercepted = is_intercepted(&client, url).await?;
        ready_if((client, is_intercepted), |(_, is)| !is)
    })
    .await?;
    Ok(client)
}

/// Keeps one request in flight on the connection of `client`.
async fn keep_busy(client: reqwest::Client, url: &str) -> Result<()> {
    loop {
        ensure!(!is_intercepted(&client, url).await?);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "http"]
async fn interceptors_leave_warm_pods_and_return_before_the_last_one_goes() -> Result<()> {
    let bed = Bed::connect().await?;
    bed.namespace(NS).await?;
    deploy(&bed, NS, "warm", 0, "--service-ms=200").await?;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "warm-bypass"}, "spec": {"ports": [{"port": 80}]},
    });
    bed.apply(NS, &service).await?;
    let mut route = route("warm", 10, 10);
    route["metadata"]["annotations"] = json!({"neap.dev/bypass-when-warm": "true"});
    bed.apply(NS, &route).await?;
    await_zero(&bed, NS, "warm").await?;
    await_path(&bed, "interceptors").await?;
    let url = format!(
        "http://{}",
        bed.cluster_address(NS, "warm-bypass").await?.ip()
    );
    // All connect before the load begins, because it brings the interceptors back for new connections.
    let mut clients = Vec::new();
    for _ in 0..28 {
        clients.push(connect_directly(&url).await?);
    }

    // Only the agent can count these requests.
    tokio::select! {
        failed = try_join_all(clients.into_iter().map(|client| keep_busy(client, &url))) => drop(failed?),
        scaled = bed.await_replicas("Deployment", NS, "warm", PATIENCE, |n| n == 3) => { scaled?; }
    }

    // No waiting in between: the Service has to lead to the interceptors already.
    bed.await_replicas("Deployment", NS, "warm", PATIENCE, |n| n == 0)
        .await?;
    ensure!(is_intercepted(&client()?, &url).await?);
    bed.drop_namespace(NS).await;
    Ok(())
}

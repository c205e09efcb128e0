//! A route whose clients reach warm pods without an interceptor.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use http_body_util::BodyExt;
use hyper::Request;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use kube::ResourceExt;
use kube::api::Patch;
use neap_e2e::{Bed, NEAP, Probe, Undo, ready_if, until};
use serde_json::json;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::app::{Client, PATIENCE, await_zero, deploy, route};
use crate::ingress::{address, interceptors};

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

/// A single connection. A pool sometimes opens another one on a busy machine, which may lead elsewhere.
struct Connection(http1::SendRequest<String>);

impl Connection {
    async fn open(service: SocketAddr) -> Result<Self> {
        let stream = timeout(PATIENCE, TcpStream::connect(service)).await??;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    /// Opens connections until one leads to a pod.
    async fn open_to_pod(service: SocketAddr) -> Result<Self> {
        until("a direct answer", PATIENCE, || async {
            let mut connection = Self::open(service).await?;
            connection.expect_pod().await?;
            Ok(Probe::Ready(connection))
        })
        .await
    }

    /// Sends a request, and returns whether it went through an interceptor.
    async fn is_intercepted(&mut self) -> Result<bool> {
        self.0.ready().await?;
        let request = Request::post("/").header("host", "warm");
        let response = self.0.send_request(request.body(String::new())?);
        let response = timeout(PATIENCE, response).await??;
        ensure!(response.status().is_success(), "{response:?}");
        let is_intercepted = response.headers().contains_key("x-keda-http-cold-start");
        timeout(PATIENCE, response.into_body().collect()).await??;
        Ok(is_intercepted)
    }

    async fn expect_pod(&mut self) -> Result<()> {
        ensure!(!self.is_intercepted().await?, "an interceptor answered");
        Ok(())
    }

    /// Keeps one request in flight.
    async fn keep_busy(mut self) -> Result<()> {
        loop {
            self.expect_pod().await?;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --recipes"]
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
    let service = bed.cluster_address(NS, "warm-bypass").await?;
    // All connect before the load begins, because it brings the interceptors back for new connections.
    let mut connections = Vec::new();
    for _ in 0..28 {
        connections.push(Connection::open_to_pod(service).await?);
    }

    // Only the agent can count these requests.
    tokio::select! {
        failed = try_join_all(connections.into_iter().map(Connection::keep_busy)) => drop(failed?),
        scaled = bed.await_replicas("Deployment", NS, "warm", PATIENCE, |n| n == 3) => { scaled?; }
    }

    // No waiting in between: the Service has to lead to the interceptors already.
    bed.await_replicas("Deployment", NS, "warm", PATIENCE, |n| n == 0)
        .await?;
    ensure!(Connection::open(service).await?.is_intercepted().await?);
    bed.drop_namespace(NS).await;
    Ok(())
}

/// Waits until the slice has exactly the interceptors. It is rewritten after a minute in any case, so the wait is shorter.
async fn await_interceptors(bed: &Bed, ns: &str) -> Result<()> {
    let slices = bed.objects("discovery.k8s.io/v1", "EndpointSlice", ns)?;
    until("the interceptors", Duration::from_secs(40), || async {
        let pods = interceptors(bed).await?;
        let expected = pods.iter().map(|pod| Ok(address(pod)?.to_string()));
        let expected = expected.collect::<Result<BTreeSet<_>>>()?;
        let slice = slices.get("warm-bypass-neap").await?;
        let endpoints = slice.data["endpoints"].as_array().into_iter().flatten();
        let found = endpoints.filter_map(|one| Some(one["addresses"][0].as_str()?.to_owned()));
        ready_if(found.collect::<BTreeSet<_>>(), |found| *found == expected)
    })
    .await?;
    Ok(())
}

/// Restarts the coordinators with the bypass turned on or off.
async fn set_bypass(bed: &Bed, is_on: bool) -> Result<()> {
    let sets = bed.objects("apps/v1", "StatefulSet", NEAP)?;
    let set = sets.get("neap-coordinator").await?;
    let name = &set.data["spec"]["template"]["spec"]["containers"][0]["name"];
    let container =
        json!({"name": name, "env": [{"name": "NEAP_HTTP_BYPASS", "value": is_on.to_string()}]});
    let patch =
        Patch::Strategic(json!({"spec": {"template": {"spec": {"containers": [container]}}}}));
    let generation = sets
        .patch("neap-coordinator", &Default::default(), &patch)
        .await?
        .metadata
        .generation;
    until("the new coordinators", 2 * PATIENCE, || async {
        ready_if(
            sets.get("neap-coordinator").await?.data["status"].clone(),
            |status| {
                status["observedGeneration"].as_i64() == generation
                    && status["currentRevision"] == status["updateRevision"]
            },
        )
    })
    .await?;
    bed.await_healthy(3, PATIENCE).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --recipes"]
async fn the_endpoints_are_never_missing_or_stale() -> Result<()> {
    const NS: &str = "http-bypass-faults";
    let bed = Bed::connect().await?;
    bed.namespace(NS).await?;
    deploy(&bed, NS, "warm", 0, "--service-ms=20").await?;
    let mut route = route("warm", 10, 10);
    route["spec"]["host"] = json!("warm-faults");
    route["metadata"]["annotations"] = json!({"neap.dev/bypass-when-warm": "true"});
    bed.apply(NS, &route).await?;
    await_zero(&bed, NS, "warm").await?;
    // Without the Service, nothing keeps the pod.
    Client::new(&bed, "http", 8080)
        .await?
        .answer("warm-faults")
        .await?;
    await_zero(&bed, NS, "warm").await?;

    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "warm-bypass"}, "spec": {"ports": [{"port": 80}]},
    });
    bed.apply(NS, &service).await?;
    await_interceptors(&bed, NS).await?;
    let slices = bed.objects("discovery.k8s.io/v1", "EndpointSlice", NS)?;
    slices
        .delete("warm-bypass-neap", &Default::default())
        .await?;
    await_interceptors(&bed, NS).await?;
    let emptied = json!({"endpoints": []});
    bed.merge(
        "discovery.k8s.io/v1",
        "EndpointSlice",
        NS,
        "warm-bypass-neap",
        emptied,
    )
    .await?;
    await_interceptors(&bed, NS).await?;

    let routes = bed.objects("http.keda.sh/v1alpha1", "HTTPScaledObject", NS)?;
    let slice = slices.get("warm-bypass-neap").await?.uid();
    routes.delete("warm", &Default::default()).await?;
    let scaled_objects = bed.objects("keda.sh/v1alpha1", "ScaledObject", NS)?;
    until("the garbage collector", PATIENCE, || async {
        ready_if(scaled_objects.get_opt("warm").await?, Option::is_none)
    })
    .await?;
    bed.apply(NS, &route).await?;
    await_interceptors(&bed, NS).await?;
    ensure!(slices.get("warm-bypass-neap").await?.uid() == slice);

    let turn_on = Undo::new(async || set_bypass(&Bed::connect().await?, true).await);
    set_bypass(&bed, false).await?;
    let pod = interceptors(&bed).await?.remove(0).name_any();
    let pods = bed.objects("v1", "Pod", NEAP)?;
    pods.delete(&pod, &Default::default()).await?;
    until("the end of the interceptor", PATIENCE, || async {
        ready_if(pods.get_opt(&pod).await?.is_none(), |is_gone| *is_gone)
    })
    .await?;
    await_interceptors(&bed, NS).await?;
    turn_on.run().await?;

    // With a selector, a request wakes the workload, the pod takes over, and the workload returns to zero.
    let selector =
        json!({"spec": {"selector": {"app": "warm"}, "ports": [{"port": 80, "targetPort": 8080}]}});
    bed.merge("v1", "Service", NS, "warm-bypass", selector)
        .await?;
    let service = bed.cluster_address(NS, "warm-bypass").await?;
    let client = Client::at(format!("http://{service}"))?;
    until("a slice without endpoints", PATIENCE, || async {
        client.answer("warm-faults").await?;
        let slice = slices.get("warm-bypass-neap").await?;
        ready_if(slice.data["endpoints"][0].clone(), |first| first.is_null())
    })
    .await?;
    await_zero(&bed, NS, "warm").await?;
    await_interceptors(&bed, NS).await?;
    bed.drop_namespace(NS).await;
    Ok(())
}

//! Requests while all coordinators are down.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;
use neap_e2e::{Bed, NEAP, Undo, first_container, ready_if, until};
use serde_json::json;
use tokio::time::{Instant, timeout};

use crate::app::{Client, PATIENCE, deploy, kill_coordinators, route, scale, stop_coordinators};
use crate::ingress::{INTERCEPTOR, INTERCEPTOR_PODS, Ingress, address, causes, interceptors};

const NS: &str = "http-outage";
const APP: &str = "steady";
const OUTAGE: Duration = Duration::from_secs(120);

/// Replaces all pods of the workload, and waits until the old ones are gone.
async fn roll_out(bed: &Bed, ns: &str, version: &str) -> Result<()> {
    let patch = json!({"spec": {"template": {"metadata": {"labels": {"version": version}}}}});
    bed.merge("apps/v1", "Deployment", ns, APP, patch).await?;
    until("the end of the old pods", PATIENCE, || async {
        let old = bed.pods(ns, &format!("version!={version}")).await?;
        ready_if(old.len(), |old| *old == 0)
    })
    .await?;
    bed.await_ready("Deployment", ns, APP, PATIENCE).await
}

/// Ends the process of an interceptor. The kubelet starts it again, in the same pod.
pub(crate) async fn restart(bed: &Bed, interceptor: &Pod) -> Result<()> {
    let restarts = |pod: &Pod| first_container(pod).map(|container| container.restart_count);
    bed.signal(interceptor, INTERCEPTOR, "TERM")?;
    until("a restarted interceptor", PATIENCE, || async {
        let mut pods = interceptors(bed).await?;
        pods.retain(|pod| pod.uid() == interceptor.uid());
        ready_if(pods.first().and_then(restarts), |count| {
            *count > restarts(interceptor)
        })
    })
    .await?;
    Ok(())
}

async fn during_the_outage(bed: &Bed, ingress: &Ingress, interceptors: &[Pod]) -> Result<()> {
    let end = Instant::now() + OUTAGE;
    roll_out(bed, NS, "2").await?;
    restart(bed, &interceptors[0]).await?;
    Client::of_pod(&interceptors[0])?.answer(APP).await?;
    scale(bed, "Deployment", INTERCEPTOR, 3).await?;
    roll_out(bed, NS, "3").await?;
    ingress.carry_on(end - Instant::now()).await?;

    let mut new = bed.pods(NEAP, INTERCEPTOR_PODS).await?;
    new.retain(|pod| interceptors.iter().all(|old| old.uid() != pod.uid()));
    let states: Vec<_> = new.iter().filter_map(first_container).collect();
    ensure!(
        matches!(states[..], [state] if state.started == Some(true) && !state.ready),
        "a new interceptor has no routes, so it has to run without being ready: {states:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --outages"]
async fn no_request_is_lost_without_coordinators() -> Result<()> {
    let bed = Bed::connect().await?;
    bed.namespace(NS).await?;
    deploy(&bed, NS, APP, 2, "--stop-ms=4000").await?;
    let mut route = route(APP, 100, 2);
    route["spec"]["replicas"]["min"] = json!(2);
    bed.apply(NS, &route).await?;
    bed.await_ready("Deployment", NS, APP, PATIENCE).await?;
    bed.await_condition(NS, APP, "Ready", "True").await?;
    let interceptors = interceptors(&bed).await?;
    let ingress = Ingress::start(&interceptors, "POST", APP, 500)?;
    ingress.carry_on(Duration::from_secs(2)).await?;

    let restart = stop_coordinators(&bed).await?;
    let remove_interceptor =
        Undo::new(async || scale(&Bed::connect().await?, "Deployment", INTERCEPTOR, 2).await);
    during_the_outage(&bed, &ingress, &interceptors).await?;
    remove_interceptor.run().await?;
    restart.run().await?;
    ingress.carry_on(Duration::from_secs(3)).await?;

    let failures = ingress.stop().await;
    println!(
        "figure lost_without_coordinator {} requests",
        failures.len()
    );
    ensure!(failures.is_empty(), "{:?}", causes(&failures));
    bed.drop_namespace(NS).await;
    Ok(())
}

/// Returns the ready addresses in the EndpointSlices of the Service for the bypass.
async fn bypass_addresses(bed: &Bed, ns: &str) -> Result<BTreeSet<String>> {
    let of_service =
        ListParams::default().labels(&format!("kubernetes.io/service-name={APP}-bypass"));
    let slices = bed.objects("discovery.k8s.io/v1", "EndpointSlice", ns)?;
    let slices = slices.list(&of_service).await?.items;
    let endpoints = slices
        .iter()
        .filter_map(|slice| slice.data["endpoints"].as_array())
        .flatten();
    let ready = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] != false);
    Ok(ready
        .filter_map(|endpoint| Some(endpoint["addresses"][0].as_str()?.to_owned()))
        .collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --outages"]
async fn a_bypass_without_a_selector_outlives_its_pods_after_a_crash() -> Result<()> {
    const NS: &str = "http-outage-bypass";
    const HOST: &str = "steady-bypass";
    /// Until kube-proxy knows of a change, a connection may go to an address that never answers.
    const CONNECT: Duration = Duration::from_secs(5);
    let bed = Bed::connect().await?;
    bed.namespace(NS).await?;
    deploy(&bed, NS, APP, 2, "--service-ms=20").await?;
    let name = format!("{APP}-bypass");
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": [{"port": 80}]},
    });
    bed.apply(NS, &service).await?;
    let mut route = route(APP, 100, 2);
    route["spec"]["host"] = json!(HOST);
    route["spec"]["replicas"]["min"] = json!(2);
    route["metadata"]["annotations"] = json!({"neap.dev/bypass-when-warm": "true"});
    bed.apply(NS, &route).await?;
    bed.await_ready("Deployment", NS, APP, PATIENCE).await?;
    let pods = bed.pods(NS, &format!("app={APP}")).await?;
    let old = pods.iter().map(|pod| Ok(address(pod)?.to_string()));
    let old = old.collect::<Result<BTreeSet<_>>>()?;
    let client = Client::at(format!(
        "http://{}",
        bed.cluster_address(NS, &name).await?.ip()
    ))?;
    until("only the pods", PATIENCE, || async {
        timeout(CONNECT, client.answer(HOST)).await??;
        ready_if(bypass_addresses(&bed, NS).await?, |found| *found == old)
    })
    .await?;

    let restart = kill_coordinators(&bed).await?;
    let found = bypass_addresses(&bed, NS).await?;
    ensure!(
        found == old,
        "the crash has to leave the pods {old:?}: {found:?}"
    );
    roll_out(&bed, NS, "2").await?;
    until("the garbage collector", PATIENCE, || async {
        ready_if(bypass_addresses(&bed, NS).await?, BTreeSet::is_empty)
    })
    .await?;
    until("an answer through an interceptor", PATIENCE, || async {
        let response = timeout(CONNECT, client.post(HOST, "/")).await??;
        ready_if(response.error_for_status()?.headers().clone(), |headers| {
            headers.contains_key("x-keda-http-cold-start")
        })
    })
    .await?;
    for _ in 0..20 {
        client.answer(HOST).await?;
    }
    restart.run().await?;
    bed.drop_namespace(NS).await;
    Ok(())
}

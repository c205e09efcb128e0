//! A simulated node with a hundred Deployments.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::{join_all, try_join_all};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt};
use neap_e2e::{Bed, ready_if, until};
use tokio::time::Instant;

use super::{
    Availability, PATIENCE, await_held, await_nothing_left, drain_workloads, opt_in, simulated,
};
use crate::commands::{kubectl, undo_with_kubectl};

const NS: &str = "drain-crowd";
const DEPLOYMENTS: usize = 100;
/// Seconds.
const START_TIME: u32 = 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run drains --crowd"]
async fn no_deployment_of_a_full_node_is_without_a_ready_pod() -> Result<()> {
    let bed = Bed::connect().await?;
    opt_in(&bed, NS).await?;
    let nodes = kubectl("get nodes -l type=kwok -o jsonpath={.items[*].metadata.name}").await?;
    let (first, second) = nodes
        .trim()
        .split_once(' ')
        .context("the bed needs two simulated nodes")?;
    let _open = undo_with_kubectl(format!("uncordon {first} {second}"));
    kubectl(&format!(
        "label node --overwrite {first} {second} pool=crowd"
    ))
    .await?;
    let room = r#"'{"status": {"capacity": {"pods": "250"}, "allocatable": {"pods": "250"}}}'"#;
    kubectl(&format!(
        "patch node {first} {second} --subresource status --type merge --patch {room}"
    ))
    .await?;
    kubectl(&format!("cordon {second}")).await?;
    for number in 0..DEPLOYMENTS {
        bed.apply(
            NS,
            &simulated(&format!("web-{number}"), START_TIME, "crowd"),
        )
        .await?;
    }
    await_ready(&bed, DEPLOYMENTS).await?;
    kubectl(&format!("uncordon {second}")).await?;

    let (availability, before) = (
        Availability::watch(&bed, NS).await?,
        webhook_times(&bed).await?,
    );
    let start = Instant::now();
    drain_workloads(first, PATIENCE).await?;
    let beyond = start.elapsed().as_secs_f64() - f64::from(START_TIME);
    println!("figure drain_100_beyond_start {beyond:.1} s");
    print_times("drain_100_webhook", &before, &webhook_times(&bed).await?);
    await_nothing_left(&bed, NS).await?;
    let created = availability.finish().await?;
    ensure!(created == DEPLOYMENTS, "{created} pods were created");

    // kubectl sends five evictions a second, and each pod needs two. A node autoscaler sends them all at once.
    // By default, the client would repeat each refused one by itself.
    let mut config = kube::Config::infer().await?;
    config.default_retry = false;
    let pods = Api::<Pod>::namespaced(config.try_into()?, NS);
    kubectl(&format!("uncordon {first}")).await?;
    kubectl(&format!("cordon {second}")).await?;
    let availability = Availability::watch(&bed, NS).await?;
    let beyond = evict_until_gone(&bed, &pods).await?.as_secs_f64() - f64::from(START_TIME);
    println!("figure evict_100_beyond_start {beyond:.1} s");
    await_nothing_left(&bed, NS).await?;
    availability.finish().await?;

    let (first, second) = (second, first);
    kubectl(&format!("-n {NS} scale deployment --all --replicas 2")).await?;
    await_ready(&bed, 2 * DEPLOYMENTS).await?;
    kubectl(&format!("cordon {second}")).await?;
    let before = webhook_times(&bed).await?;
    let names: Vec<String> = bed
        .pods(NS, "")
        .await?
        .iter()
        .map(ResourceExt::name_any)
        .collect();
    let (availability, params) = (Availability::watch(&bed, NS).await?, Default::default());
    let evict_all = async || {
        let results = join_all(names.iter().map(|name| pods.evict(name, &params))).await;

        let others: Vec<_> = results
            .into_iter()
            .filter(|result| !result.as_ref().is_err_and(is_held))
            .collect();
        ensure!(
            others.is_empty(),
            "{} evictions were not refused: {:?}",
            others.len(),
            others[0]
        );
        Ok(())
    };
    evict_all().await?;
    print_times("evict_200_webhook", &before, &webhook_times(&bed).await?);
    evict_all().await?;
    kubectl(&format!("uncordon {first}")).await?;
    await_held(&bed, NS, 0).await?;
    await_nothing_left(&bed, NS).await?;
    availability.finish().await.map(drop)
}

fn is_held(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 429)
}

/// Evicts all pods at once, and repeats a refused eviction after 5 s, as kubectl does. Returns how long that took.
async fn evict_until_gone(bed: &Bed, pods: &Api<Pod>) -> Result<Duration> {
    let (all, start) = (bed.pods(NS, "").await?, Instant::now());
    let evict = async |pod: &Pod| {
        while pods
            .evict(&pod.name_any(), &Default::default())
            .await
            .is_err_and(|error| is_held(&error))
        {
            ensure!(
                start.elapsed() < PATIENCE,
                "{} is still held",
                pod.name_any()
            );
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        Ok(())
    };
    try_join_all(all.iter().map(evict)).await?;
    Ok(start.elapsed())
}

async fn await_ready(bed: &Bed, wanted: usize) -> Result<()> {
    let ready = until("ready pods", PATIENCE, || async {
        let all = bed
            .objects("apps/v1", "Deployment", NS)?
            .list(&Default::default())
            .await?;
        let ready = all
            .iter()
            .filter_map(|one| one.data["status"]["readyReplicas"].as_u64());
        ready_if(ready.sum::<u64>(), |ready| *ready == wanted as u64)
    });
    ready.await.map(drop)
}

/// Returns the API server's histogram of the calls: their number by the upper bound in microseconds.
async fn webhook_times(bed: &Bed) -> Result<BTreeMap<u64, u64>> {
    let request = hyper::Request::get("/metrics").body(Vec::new())?;
    let metrics = bed.client.request_text(request).await?;
    let mut buckets = BTreeMap::new();
    for line in metrics
        .lines()
        .filter(|line| line.contains("evictions.neap.dev"))
    {
        if line.starts_with("apiserver_admission_webhook_admission_duration_seconds_bucket") {
            let (bound, count) = line
                .split("le=\"")
                .nth(1)
                .and_then(|rest| rest.split_once("\"} "))
                .context("no bucket")?;
            *buckets
                .entry((bound.parse::<f64>()? * 1e6) as u64)
                .or_default() += count.parse::<u64>()?;
        }
    }
    Ok(buckets)
}

/// Prints the upper bounds of the buckets in which the median and the p99 lie.
fn print_times(name: &str, before: &BTreeMap<u64, u64>, after: &BTreeMap<u64, u64>) {
    let new = after
        .iter()
        .map(|(bound, count)| (*bound, count - before.get(bound).unwrap_or(&0)));
    let total = new.clone().map(|(_, count)| count).max().unwrap_or(0);
    for percent in [50, 99] {
        if let Some((bound, _)) = new
            .clone()
            .find(|(_, count)| count * 100 >= total * percent)
        {
            println!("figure {name}_p{percent}_at_most {} ms", bound / 1_000);
        }
    }
}

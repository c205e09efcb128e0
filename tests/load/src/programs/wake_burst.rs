//! Measures the time until 500 workloads without replicas are scaled, if each receives its first request within one second.
//! For comparison, this program writes the scales of 500 other workloads itself, at the same pace. tests/load/wake-burst
//! runs it on a test bed.
//!
//! The Deployments are paused. Otherwise both times would be those of a machine that creates 500 pods.

use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use futures::stream::{self, StreamExt, TryStreamExt};
use jiff::Timestamp;
use kube::api::{ListParams, Patch, PatchParams};
use neap_e2e::{Bed, NEAP, paused_deployment, ready_if, service, until};
use neap_load::figure;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

const WORKLOADS: u32 = 500;
/// Time from the first request to the last one.
const BURST: Duration = Duration::from_secs(1);
/// Time for the controllers to finish the work of the previous step. They write 20 objects per second.
const SETTLE_TIME: Duration = Duration::from_secs(60);
const TIME_LIMIT: Duration = Duration::from_secs(300);
/// Namespace of the workloads that Neap scales.
const WOKEN: &str = "woken";
/// Namespace of the workloads that this program scales.
const RAW: &str = "raw";

#[tokio::main]
pub(crate) async fn main() -> Result<()> {
    let bed = Bed::connect().await?;
    println!("creating twice {WORKLOADS} workloads");
    create_workloads(&bed).await?;
    sleep(SETTLE_TIME).await;
    let raw = scale_directly(&bed).await?;
    sleep(SETTLE_TIME).await;
    let woken = wake(&bed).await?;
    figure("wake_burst_raw", raw.as_secs_f64() * 1e3, "ms");
    figure("wake_burst", woken.as_secs_f64() * 1e3, "ms");
    figure("wake_burst_vs_raw", woken.div_duration_f64(raw), "times");
    Ok(())
}

fn name(index: u32) -> String {
    format!("app-{index}")
}

/// Creates all objects, and waits until Neap has evaluated its workloads.
async fn create_workloads(bed: &Bed) -> Result<()> {
    bed.namespace(WOKEN).await?;
    bed.namespace(RAW).await?;
    let create = async |name: String| {
        bed.apply(RAW, &paused_deployment(&name, 0)).await?;
        bed.apply(WOKEN, &paused_deployment(&name, 0)).await?;
        let mut service = service(&name);
        service["spec"]["clusterIP"] = json!("None");
        bed.apply(WOKEN, &service).await?;
        let route = json!({
            "apiVersion": "http.keda.sh/v1alpha1",
            "kind": "HTTPScaledObject",
            "metadata": {"name": name},
            "spec": {"hosts": [name], "scaleTargetRef": {"name": name, "service": name, "port": 80}},
        });
        bed.apply(WOKEN, &route).await
    };
    let created = stream::iter(0..WORKLOADS).map(name).map(create);
    created.buffer_unordered(16).try_collect::<()>().await?;
    let objects = bed.objects("keda.sh/v1alpha1", "ScaledObject", WOKEN)?;
    until("a status of each ScaledObject", TIME_LIMIT, || async {
        let objects = objects.list(&ListParams::default()).await?.into_iter();
        let evaluated = objects.filter(|object| object.data["status"].is_object());
        ready_if(evaluated.count(), |count| *count == WORKLOADS as usize)
    })
    .await?;
    Ok(())
}

/// Calls `start` with the name of each workload, evenly spread over [`BURST`].
async fn burst<T>(start: impl AsyncFn(String) -> Result<T>) -> Result<Vec<T>> {
    try_join_all((0..WORKLOADS).map(async |index| {
        sleep(BURST * index / WORKLOADS).await;
        start(name(index)).await
    }))
    .await
}

/// Writes the scales. Returns the time until the last write has ended.
async fn scale_directly(bed: &Bed) -> Result<Duration> {
    let deployments = bed.objects("apps/v1", "Deployment", RAW)?;
    let patch = Patch::Merge(json!({"spec": {"replicas": 1}}));
    let options = PatchParams::default();
    let began = Instant::now();
    burst(async |name| Ok(deployments.patch_scale(&name, &options, &patch).await?)).await?;
    Ok(began.elapsed())
}

/// Sends the requests. Returns the time until Neap's last write has ended.
async fn wake(bed: &Bed) -> Result<Duration> {
    let interceptor = bed.cluster_address(NEAP, "neap-interceptor").await?.ip();
    let began = Timestamp::now();
    let _held = burst(async |host| {
        let mut client = TcpStream::connect((interceptor, 8080)).await?;
        let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n");
        client.write_all(request.as_bytes()).await?;
        Ok(client)
    })
    .await?;
    // Reading the audit log would take CPU time from the API server.
    sleep(10 * BURST).await;
    let ends = until("a scale write of each workload", TIME_LIMIT, || async {
        let writes = bed.audit.scale_requests_in(WOKEN, began)?.into_iter();
        let accepted = writes.filter(|write| write.accepted());
        let ends: Vec<_> = accepted.map(|write| write.ended).collect();
        ready_if(ends, |ends| ends.len() >= WORKLOADS as usize)
    })
    .await?;
    let last = ends.into_iter().max().context("no scale write")?;
    Ok(last.duration_since(began).unsigned_abs())
}

//! Many targets that rise together, while the coordinators share one node with pods that use all its CPU time.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::api::ListParams;
use neap_e2e::{Bed, Coordinator, Workload, ready_if, until};
use serde_json::{Value, json};

use crate::losses::restarts;
use crate::targets::{COORDINATORS, MINUTE, SECOND, counted_pod, create_targets};

const NS: &str = "busy-node";
const TARGETS: usize = 300;
/// Twice the aim of 75 s, so that a machine of half the speed passes.
const LIMIT: Duration = Duration::from_secs(150);
const SPINNERS: i32 = 2;
/// What each of them requests of every core. Together that is 1.2 of 2 cores.
const SPINNER_MILLICORES: u32 = 300;

/// Waits until `is_done` holds for the object of each target.
async fn await_all(
    bed: &Bed,
    api_version: &str,
    kind: &str,
    is_done: impl Fn(&Value) -> bool,
) -> Result<()> {
    let objects = bed.objects(api_version, kind, NS)?;
    until(&format!("all {TARGETS} {kind}s"), LIMIT, || async {
        // These lists take CPU time from the coordinators.
        tokio::time::sleep(2 * SECOND).await;
        let all = objects.list(&ListParams::default()).await?;
        let done = all.iter().filter(|object| is_done(&object.data));
        ready_if(done.count(), |done| *done == TARGETS)
    })
    .await?;
    Ok(())
}

/// Adds one pod to the load, waits until all targets have `replicas`, and prints the time of the last write.
async fn rise_to(bed: &Bed, replicas: i64, figure: &str) -> Result<()> {
    let since = Timestamp::now();
    bed.apply(NS, &counted_pod(&format!("load-{replicas}"), "all"))
        .await?;
    let is_scaled = |deployment: &Value| deployment["spec"]["replicas"] == replicas;
    let scaled = await_all(bed, "apps/v1", "Deployment", is_scaled).await;
    scaled.with_context(|| figure.to_owned())?;
    let mut writes = bed.audit.scale_requests_in(NS, since)?;
    writes.retain(|write| !write.rejected());
    let last = writes.iter().map(|write| write.ended).max();
    let elapsed = last.context("no write")?.duration_since(since);
    println!("figure {figure} {:.1} s", elapsed.as_secs_f64());
    Ok(())
}

async fn saturate_node(bed: &Bed) -> Result<()> {
    let node = Api::<Node>::all(bed.client.clone()).get("node1").await?;
    let status = json!(node.status);
    let cores = status["capacity"]["cpu"].as_str();
    let cores: u32 = cores.context("the node has no CPU")?.parse()?;
    let request = format!("{}m", cores * SPINNER_MILLICORES);
    let spinners = Workload {
        name: "spinner",
        kind: "StatefulSet",
        args: &["spin"],
        replicas: SPINNERS,
        cpu_request: Some(&request),
    };
    bed.apply(NS, &spinners.object()).await?;
    bed.await_ready(spinners.kind, NS, spinners.name, LIMIT)
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run busy-node"]
async fn zz_the_leader_stays_and_scales_all_targets_on_a_saturated_node() -> Result<()> {
    let bed = Bed::connect().await?;
    let before = bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    bed.namespace(NS).await?;
    create_targets(&bed, NS, TARGETS).await?;
    bed.apply(NS, &counted_pod("load-1", "all")).await?;
    await_all(&bed, "keda.sh/v1alpha1", "ScaledObject", |object| {
        let mut conditions = object["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten();
        conditions.any(|one| one["type"] == "Active" && one["status"] == "True")
    })
    .await?;

    rise_to(&bed, 2, "idle_node_scaled").await?;
    saturate_node(&bed).await?;
    rise_to(&bed, 3, "busy_node_scaled").await?;

    let after = bed.await_healthy(COORDINATORS, LIMIT).await?;
    let term = |all: &[Coordinator]| all[0].status["term"].as_i64().context("no term");
    // Each new leader has a new term, even one that never gets to write.
    let elections = term(&after)? - term(&before)?;
    println!("figure busy_node_elections {elections} elections");
    ensure!(
        (0..=1).contains(&elections),
        "expected at most one election, found {elections}"
    );
    for spinner in bed.pods(NS, "app=spinner").await? {
        ensure!(
            restarts(&spinner) == 0,
            "the load was interrupted: {:?}",
            spinner.status
        );
    }
    bed.drop_namespace(NS).await;
    Ok(())
}

//! Twins run just below their target, and then get pods beyond their replicas. The load stays the same, so Neap may end
//! with at most one replica more than the controller.

use std::time::Duration;

use anyhow::{Result, ensure};
use neap_e2e::ready_if;
use serde_json::json;
use tokio::time::sleep;
use tokio::try_join;

use super::app::{App, NAME, ONE_SYNC, Writer, poll};
use super::twin::{Counts, FIRST_REPLICAS, Resource, Twin};
use crate::commands::kubectl;

/// The target is this many percentage points above the usage.
const HEADROOM: i64 = 2;

#[tokio::test]
#[ignore = "needs a bed: tests/run rollouts --memory"]
async fn on_memory_a_rollout_ends_at_most_one_replica_above_the_controller() -> Result<()> {
    Box::pin(run(Resource::Memory, Change::Rollout)).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run rollouts --memory"]
async fn on_memory_a_stuck_rollout_ends_at_most_one_replica_above_the_controller() -> Result<()> {
    Box::pin(run(Resource::Memory, Change::StuckRollout)).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run rollouts --memory"]
async fn on_memory_a_canary_ends_at_most_one_replica_above_the_controller() -> Result<()> {
    Box::pin(run(Resource::Memory, Change::Canary)).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run rollouts --cpu"]
async fn on_cpu_a_rollout_ends_at_most_one_replica_above_the_controller() -> Result<()> {
    Box::pin(run(Resource::Cpu, Change::Rollout)).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run rollouts --cpu"]
async fn on_cpu_a_stuck_rollout_ends_at_most_one_replica_above_the_controller() -> Result<()> {
    Box::pin(run(Resource::Cpu, Change::StuckRollout)).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run rollouts --cpu"]
async fn on_cpu_a_canary_ends_at_most_one_replica_above_the_controller() -> Result<()> {
    Box::pin(run(Resource::Cpu, Change::Canary)).await
}

#[derive(Debug, Clone, Copy)]
enum Change {
    Rollout,
    /// The new pods run, but never become ready.
    StuckRollout,
    /// One further pod matches the selectors of the Deployment and its Service.
    Canary,
}

impl Change {
    fn name(self) -> &'static str {
        match self {
            Self::Rollout => "rollout",
            Self::StuckRollout => "stuck_rollout",
            Self::Canary => "canary",
        }
    }

    async fn begin(self, twin: &Twin) -> Result<()> {
        let App { bed, namespace, .. } = &twin.app;
        match self {
            Self::Rollout => {
                kubectl(&format!("-n {namespace} rollout restart deployment/{NAME}")).await?;
                Ok(())
            }
            Self::StuckRollout => {
                let pod = json!({"readinessGates": [{"conditionType": "bed.neap.dev/never"}]});
                let patch = json!({"spec": {"template": {"spec": pod}}});
                bed.merge("apps/v1", "Deployment", namespace, NAME, patch)
                    .await
            }
            Self::Canary => {
                let mut canary = twin.resource.deployment();
                canary["metadata"]["name"] = "canary".into();
                let spec = &mut canary["spec"];
                spec["replicas"] = 1.into();
                spec["selector"]["matchLabels"]["track"] = "canary".into();
                spec["template"]["metadata"]["labels"]["track"] = "canary".into();
                twin.app.apply(&canary).await
            }
        }
    }

    fn is_final(self, counts: Counts) -> bool {
        let Counts {
            replicas,
            updated,
            running,
            ready,
        } = counts;
        match self {
            Self::Rollout => [updated, running, ready] == [replicas; 3],
            Self::StuckRollout => running > replicas && updated > 0 && ready == running - updated,
            Self::Canary => ready == replicas + 1,
        }
    }
}

async fn run(resource: Resource, change: Change) -> Result<()> {
    let case = format!("{}_{}", resource.name(), change.name());
    let namespace = case.replace('_', "-");
    let (plain, adopted) = try_join!(
        Twin::start(&namespace, resource, Writer::Controller),
        Twin::start(&namespace, resource, Writer::Neap)
    )?;
    Box::pin(compare(&case, change, &plain, &adopted)).await?;
    try_join!(plain.app.remove(), adopted.app.remove())?;
    Ok(())
}

async fn compare(case: &str, change: Change, plain: &Twin, adopted: &Twin) -> Result<()> {
    let target_percent = shared_utilization(plain, adopted).await? + HEADROOM;
    try_join!(
        go_through(change, plain, target_percent),
        go_through(change, adopted, target_percent)
    )?;
    // One twin may have finished earlier, so both are read again.
    let by_controller = plain.counts().await?.replicas;
    let by_neap = adopted.counts().await?.replicas;
    println!("figure {case}_hpa {by_controller} replicas");
    println!("figure {case}_neap {by_neap} replicas");
    ensure!(
        by_neap <= by_controller + 1,
        "Neap ends with {by_neap} replicas, and the controller with {by_controller}:\n{}",
        adopted.app.neap("explain").await?
    );
    try_join!(plain.ensure_owned(), adopted.ensure_owned())?;
    Ok(())
}

/// Waits until both owners read about the same usage, and returns the higher one. It depends on the machine and the
/// build, so a fixed target would not be just above it everywhere.
async fn shared_utilization(plain: &Twin, adopted: &Twin) -> Result<i64> {
    if plain.resource == Resource::Cpu {
        // The first means include time without load.
        sleep(2 * ONE_SYNC).await;
    }
    let (first, second) = poll("similar readings of both twins", || async {
        let readings = try_join!(plain.utilization(), adopted.utilization())?;
        ready_if(readings, |(first, second)| first.abs_diff(*second) <= 4)
    })
    .await?;
    Ok(first.max(second))
}

async fn go_through(change: Change, twin: &Twin, target_percent: i64) -> Result<()> {
    let namespace = &twin.app.namespace;
    let is_steady = |counts: Counts| counts.ready == FIRST_REPLICAS;
    let (_, percent_before) = twin
        .await_state("a steady start", target_percent, is_steady)
        .await?;
    twin.autoscale(target_percent).await?;

    change.begin(twin).await?;
    poll(&format!("extra pods in {namespace}"), || async {
        let counts = twin.counts().await?;
        ready_if(counts, |counts| counts.running > counts.replicas)
    })
    .await?;
    sleep(observed_time()).await;

    let is_final = |counts| change.is_final(counts);
    let (counts, percent) = twin
        .await_state("the final pods", target_percent, is_final)
        .await?;
    let writes = twin.app.writes()?;
    let accepted = writes.iter().filter(|write| write.accepted());
    let written: Vec<i64> = accepted.map(|write| write.replicas).collect();
    println!(
        "observed: {namespace}: target {target_percent} %, read {percent_before} % before and {percent} % after, \
         wrote {written:?}, {counts:?}"
    );
    Ok(())
}

/// Both times are shorter than the stabilization window, so the end still shows the replicas that a sync has added.
fn observed_time() -> Duration {
    let is_short = std::env::var_os("NEAP_SHORT").is_some_and(|value| !value.is_empty());
    Duration::from_secs(if is_short { 45 } else { 120 })
}

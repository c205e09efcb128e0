//! Leaders that are killed, deleted, stopped or cut off, while the load on a hundred targets increases.
//!
//! `NEAP_FAILOVER=KILLS,HAND_OVERS,STOPS,PARTITIONS` sets the number of faults of each kind.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::DeleteParams;
use kube::{Api, ResourceExt};
use neap_e2e::{Bed, COORDINATOR, COORDINATOR_PODS, Coordinator, NEAP, Partition, ready_if, until};
use serde_json::json;

use crate::late::Suspension;
use crate::release::{restore_value, upgrade};
use crate::targets::{COORDINATORS, MINUTE, SECOND, TARGETS, Targets};

/// Time that the next leader needed after a fault.
struct Outcome {
    /// From the fault to the first scale request for any target.
    first: Duration,
    /// From the fault to the first scale request for the last target.
    last: Duration,
}

impl Targets {
    /// Injects a fault into the leader, increases the load, and waits until all targets are scaled. `undo` then removes
    /// the fault.
    async fn fault(
        &mut self,
        kind: &str,
        inject: impl AsyncFn(&Bed, &[Coordinator]) -> Result<()>,
        undo: impl AsyncFn(&Bed, &[Coordinator]) -> Result<()>,
    ) -> Result<Outcome> {
        self.await_end_of_collecting().await;
        let settled = self.bed.await_healthy(COORDINATORS, 2 * MINUTE).await;
        let all = settled.with_context(|| format!("before {kind}"))?;
        let term = all[0].status["term"].as_u64().unwrap_or_default();
        let fault_at = Timestamp::now();
        inject(&self.bed, &all).await?;
        self.increase_load().await?;
        let scaled = self.await_scaled().await;
        undo(&self.bed, &all).await?;
        if kind == "stop" {
            self.suspensions.push(Suspension {
                pod: all[0].name(),
                from: fault_at,
                until: Timestamp::now(),
            });
        }
        scaled.with_context(|| format!("{kind} of {} in term {term}", all[0].name()))?;
        let mut times = Vec::new();
        for write in self.first_requests(fault_at).await? {
            // A leader that was asked to stop still scales until it has handed over.
            ensure!(
                kind == "handover" || write.leader().is_some_and(|leader| leader.0 > term),
                "{kind}: written by the old leader: {write:?}"
            );
            times.push(Duration::try_from(write.at.duration_since(fault_at))?);
        }
        times.sort_unstable();
        let outcome = Outcome {
            first: times[0],
            last: times[TARGETS - 1],
        };
        println!(
            "observed: {kind} of {}: first write after {:.0} ms, the last target's after {:.0} ms",
            all[0].name(),
            outcome.first.as_secs_f64() * 1e3,
            outcome.last.as_secs_f64() * 1e3
        );
        Ok(outcome)
    }
}

async fn kill(targets: &mut Targets) -> Result<Outcome> {
    let inject = async |bed: &Bed, all: &[Coordinator]| bed.kill(&all[0].pod, COORDINATOR);
    targets.fault("kill", inject, async |_, _| Ok(())).await
}

async fn hand_over(targets: &mut Targets) -> Result<Outcome> {
    let inject = async |bed: &Bed, all: &[Coordinator]| {
        let pods: Api<Pod> = Api::namespaced(bed.client.clone(), NEAP);
        pods.delete(&all[0].name(), &DeleteParams::default())
            .await?;
        Ok(())
    };
    targets.fault("handover", inject, async |_, _| Ok(())).await
}

async fn stop(targets: &mut Targets) -> Result<Outcome> {
    let signal = async |bed: &Bed, all: &[Coordinator], signal: &str| {
        bed.signal(&all[0].pod, COORDINATOR, signal)
    };
    let inject = async |bed: &Bed, all: &[Coordinator]| signal(bed, all, "STOP").await;
    let undo = async |bed: &Bed, all: &[Coordinator]| signal(bed, all, "CONT").await;
    targets.fault("stop", inject, undo).await
}

async fn partition(targets: &mut Targets, direction: Partition) -> Result<Outcome> {
    let inject =
        async |bed: &Bed, all: &[Coordinator]| bed.partition(&all[0], &all[1..], direction);
    let undo = async |bed: &Bed, all: &[Coordinator]| bed.heal(&all[0]);
    targets.fault("partition", inject, undo).await
}

fn print_outcomes(kind: &str, outcomes: &[Outcome]) {
    if outcomes.is_empty() {
        return;
    }
    let mut first: Vec<Duration> = outcomes.iter().map(|outcome| outcome.first).collect();
    let mut last: Vec<Duration> = outcomes.iter().map(|outcome| outcome.last).collect();
    first.sort_unstable();
    last.sort_unstable();
    let print_figure = |name: &str, value: Duration| {
        println!(
            "figure bed_{kind}_{name} {:.0} ms",
            value.as_secs_f64() * 1e3
        );
    };
    print_figure("p50", first[(first.len() - 1) / 2]);
    print_figure("max", first[first.len() - 1]);
    print_figure("all_max", last[last.len() - 1]);
}

fn fault_counts() -> Result<[usize; 4]> {
    let text = std::env::var("NEAP_FAILOVER").unwrap_or_else(|_| "3,2,1,3".into());
    let parsed: Result<Vec<usize>, _> = text.split(',').map(str::parse).collect();
    match parsed.ok().and_then(|counts| counts.try_into().ok()) {
        Some(counts) => Ok(counts),
        None => bail!("NEAP_FAILOVER is {text:?}: expected four numbers, such as 20,6,3,4"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn scaling_continues_when_leaders_fail() -> Result<()> {
    let [kills, hand_overs, stops, partitions] = fault_counts()?;
    let mut failover = Targets::start("failover").await?;
    let expiring_state = failover.create_expiring_state().await?;
    let mut outcomes: BTreeMap<&str, Vec<Outcome>> = BTreeMap::new();
    for _ in 0..kills {
        outcomes
            .entry("kill")
            .or_default()
            .push(kill(&mut failover).await?);
    }
    for _ in 0..hand_overs {
        outcomes
            .entry("handover")
            .or_default()
            .push(hand_over(&mut failover).await?);
    }
    for _ in 0..stops {
        outcomes
            .entry("stop")
            .or_default()
            .push(stop(&mut failover).await?);
    }
    for direction in [Partition::Both, Partition::Inbound, Partition::Outbound]
        .into_iter()
        .cycle()
        .take(partitions)
    {
        outcomes
            .entry("partition")
            .or_default()
            .push(partition(&mut failover, direction).await?);
    }
    failover.bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    for (kind, outcomes) in &outcomes {
        print_outcomes(kind, outcomes);
    }
    failover.check_expired_state(&expiring_state).await?;
    failover.check_load_exceeds_bounds()?;
    println!("figure late_writes {} writes", failover.check().await?);
    check_published_leader(&failover.bed).await?;
    failover.bed.drop_namespace(failover.ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn zz_a_leader_that_cannot_reach_the_api_server_hands_over() -> Result<()> {
    let mut targets = Targets::start("unreached").await?;
    let inject =
        async |bed: &Bed, all: &[Coordinator]| bed.partition_from_api_server(&all[0]).await;
    let undo = async |bed: &Bed, all: &[Coordinator]| bed.heal(&all[0]);
    let outcome = targets.fault("unreached", inject, undo).await?;
    print_outcomes("unreached", &[outcome]);
    targets.bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    targets.check().await?;
    targets.bed.drop_namespace(targets.ns).await;
    Ok(())
}

/// Sets the number of coordinators with helm, and waits for the cluster to have that size. Pods that remain must not be
/// restarted.
async fn scale(bed: &Bed, replicas: usize) -> Result<()> {
    let before = pods(bed).await?;
    upgrade(&["--set", &format!("coordinator.replicas={replicas}")])?;
    let settled = bed.await_healthy(replicas, 2 * MINUTE).await;
    settled.with_context(|| format!("{replicas} coordinators"))?;
    let after = pods(bed).await?;
    let remaining = before.len().min(replicas);
    ensure!(
        after.len() == replicas && after[..remaining] == before[..remaining],
        "{before:?} became {after:?}"
    );
    Ok(())
}

/// Returns name and UID of each coordinator pod that is not terminating, ordered by name.
async fn pods(bed: &Bed) -> Result<Vec<(String, Option<String>)>> {
    let pods = bed.pods(NEAP, COORDINATOR_PODS);
    let remains = |pod: &Pod| pod.metadata.deletion_timestamp.is_none();
    let mut pods: Vec<_> = pods.await?.into_iter().filter(remains).collect();
    pods.sort_by_key(ResourceExt::name_any);
    let identities = pods.iter().map(|pod| (pod.name_any(), pod.uid()));
    Ok(identities.collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn zz_the_cluster_grows_and_shrinks_with_its_replicas() -> Result<()> {
    let bed = Bed::connect().await?;
    bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    let restore_replicas = restore_value("coordinator.replicas=3");
    scale(&bed, 5).await?;
    // Surplus members leave the cluster before their pods stop, also if one of them is the leader.
    scale(&bed, COORDINATORS).await?;
    // From three to one and back: two members leave one after the other, and the quorum is kept.
    scale(&bed, 1).await?;
    scale(&bed, COORDINATORS).await?;
    restore_replicas.cancel();
    Ok(())
}

/// Checks that the Lease, the pod label and an Event name the leader.
async fn check_published_leader(bed: &Bed) -> Result<()> {
    let all = bed.await_healthy(COORDINATORS, MINUTE).await?;
    let (leader, id) = (all[0].name(), all[0].status["leader"]["id"].clone());
    until("the Lease to name the leader", 30 * SECOND, || async {
        let leases = bed.objects("coordination.k8s.io/v1", "Lease", NEAP)?;
        let lease = leases.get(COORDINATOR).await?;
        let holder = (
            lease.data["spec"]["holderIdentity"].clone(),
            json!(lease.annotations().get("neap.dev/leader-id")),
        );
        ready_if(holder, |holder| *holder == (json!(leader), id.clone()))
    })
    .await?;
    let labelled = bed.pods(NEAP, "neap.dev/role=leader").await?;
    let names: Vec<String> = labelled.iter().map(ResourceExt::name_any).collect();
    ensure!(names == [leader.clone()], "labelled: {names:?}");
    let events = bed.objects("events.k8s.io/v1", "Event", NEAP)?;
    let events = events.list(&Default::default()).await?;
    let announced = events.items.iter().any(|event| {
        let note = event.data["note"].as_str().unwrap_or_default();
        event.data["reason"] == "LeaderElected" && note.starts_with(&leader)
    });
    ensure!(announced, "no Event names {leader}");
    Ok(())
}

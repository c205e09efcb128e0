//! Permanent loss of disks: of a majority, and of all coordinators.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::Api;
use kube::api::DeleteParams;
use neap_e2e::{Bed, COORDINATOR, Coordinator, NEAP, paused_deployment, ready_if, until};

use crate::release::upgrade;
use crate::targets::{
    COORDINATORS, MINUTE, SECOND, TARGETS, Targets, scale_by_pod_count, target_name,
};

/// Stabilisation window of the target `brief`, in seconds.
const BRIEF: u32 = 20;

/// Kills these coordinators, and deletes their disks and pods, as when their node is removed.
///
/// The process of a deleted pod runs a little longer. It could vote for its own replacement, and then no majority
/// would be lost.
async fn lose_coordinators(bed: &Bed, coordinators: &[Coordinator]) -> Result<()> {
    for coordinator in coordinators {
        bed.kill(&coordinator.pod, COORDINATOR)?;
    }
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(bed.client.clone(), NEAP);
    let pods: Api<Pod> = Api::namespaced(bed.client.clone(), NEAP);
    for coordinator in coordinators {
        // The claim is removed once no pod uses it.
        claims
            .delete(
                &format!("data-{}", coordinator.name()),
                &DeleteParams::default(),
            )
            .await?;
    }
    let at_once = DeleteParams::default().grace_period(0);
    for coordinator in coordinators {
        pods.delete(&coordinator.name(), &at_once).await?;
    }
    Ok(())
}

/// Waits until the coordinator `name` reports no leader. It may have been elected between two losses, and then remains
/// the leader without a lease.
pub(crate) async fn await_no_leader(bed: &Bed, name: &str) -> Result<Coordinator> {
    let pods: Api<Pod> = Api::namespaced(bed.client.clone(), NEAP);
    until("the survivor to report no leader", MINUTE, || async {
        let coordinator = bed.coordinator(pods.get(name).await?).await?;
        ready_if(coordinator, Coordinator::has_no_leader)
    })
    .await
}

/// Returns how often the containers of a pod were restarted.
pub(crate) fn restarts(pod: &Pod) -> i32 {
    let status = pod.status.as_ref();
    let containers = status.and_then(|status| status.container_statuses.as_ref());
    let restarts = containers
        .into_iter()
        .flatten()
        .map(|container| container.restart_count);
    restarts.sum()
}

/// Returns the id of the coordinator's cluster.
fn cluster_of(coordinator: &Coordinator) -> Result<&str> {
    coordinator.status["cluster"].as_str().context("no cluster")
}

/// Waits until new pods have replaced those of these coordinators, and their containers run. Returns the time.
async fn await_replacements(bed: &Bed, lost: &[Coordinator]) -> Result<Timestamp> {
    let pods: Api<Pod> = Api::namespaced(bed.client.clone(), NEAP);
    until("running replacements", MINUTE, || async {
        let mut missing = Vec::new();
        for coordinator in lost {
            let pod = pods.get_opt(&coordinator.name()).await?;
            let is_replaced = pod.is_some_and(|pod| {
                let phase = pod.status.and_then(|status| status.phase);
                pod.metadata.uid != coordinator.pod.metadata.uid
                    && phase.as_deref() == Some("Running")
            });
            if !is_replaced {
                missing.push(coordinator.name());
            }
        }
        ready_if(missing, Vec::is_empty)
    })
    .await?;
    Ok(Timestamp::now())
}

/// Checks that all coordinators belong to the recovered cluster, and that the survivor was neither replaced nor
/// restarted.
pub(crate) async fn check_recovered(bed: &Bed, before: &Coordinator) -> Result<()> {
    let after = bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    let (cluster, new_cluster) = (cluster_of(before)?, cluster_of(&after[0])?);
    let lineage = |cluster: &str| cluster.split('.').next().map(str::to_owned);
    ensure!(
        new_cluster != cluster && lineage(new_cluster) == lineage(cluster),
        "{cluster} became {new_cluster}"
    );
    let pods: Api<Pod> = Api::namespaced(bed.client.clone(), NEAP);
    let pod = pods.get(&before.name()).await?;
    ensure!(
        pod.metadata.uid == before.pod.metadata.uid && restarts(&pod) == restarts(&before.pod),
        "{} was replaced or restarted: {:?}",
        before.name(),
        pod.status
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn a_lost_majority_is_recovered_from_one_survivor() -> Result<()> {
    let mut targets = Targets::start("majority-lost").await?;
    let all = targets.bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    let cluster = cluster_of(&all[0])?;
    // The survivor is a follower.
    let survivor = all[2].name();
    lose_coordinators(&targets.bed, &all[..2]).await?;
    let survivor_status = await_no_leader(&targets.bed, &survivor).await?;
    ensure!(
        survivor_status.status["cluster"] == cluster,
        "{}",
        survivor_status.status
    );
    let since = Timestamp::now();
    targets.increase_load().await?;
    // Long enough for a scale request, if one were possible.
    tokio::time::sleep(3 * SECOND).await;
    let writes = targets.bed.audit.scale_requests_in(targets.ns, since)?;
    ensure!(
        writes.is_empty(),
        "scale requests without a majority: {writes:?}"
    );

    // The recovery by hand of docs/operate/coordinators.md. The survivor does not wait until the loss is proven.
    upgrade(&[
        "--set",
        &format!("coordinator.recover={cluster}@{survivor}"),
    ])?;
    targets.await_scaled().await.context("after the recovery")?;
    check_recovered(&targets.bed, &survivor_status).await?;
    // The stabilisation window of an hour and the pause were stored only on the survivor's disk.
    targets.check().await?;
    targets.bed.drop_namespace(targets.ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn a_survivor_recovers_the_cluster_by_itself() -> Result<()> {
    let mut targets = Targets::start("majority-replaced").await?;
    let all = targets.bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    lose_coordinators(&targets.bed, &all[..2]).await?;
    let survivor = all[2].name();
    let (running_at, _) = tokio::try_join!(
        await_replacements(&targets.bed, &all[..2]),
        await_no_leader(&targets.bed, &survivor)
    )?;
    let since = Timestamp::now();
    targets.increase_load().await?;
    targets.await_scaled().await.context("after the loss")?;
    let mut writes = targets.bed.audit.scale_requests_in(targets.ns, since)?;
    writes.retain(|write| write.accepted() && write.replicas == targets.load);
    let first = writes.iter().map(|write| write.at).min();
    let elapsed = first.context("no write")?.duration_since(running_at);
    println!("figure self_recovery {:.1} s", elapsed.as_secs_f64());
    check_recovered(&targets.bed, &all[2]).await?;
    targets.check().await?;
    targets.bed.drop_namespace(targets.ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn without_any_disk_replicas_stay_for_one_stabilisation_window() -> Result<()> {
    let mut targets = Targets::start("all-lost").await?;
    let ns = targets.ns;
    targets
        .bed
        .apply(ns, &paused_deployment("brief", 1))
        .await?;
    targets
        .bed
        .apply(ns, &scale_by_pod_count("brief", "all", BRIEF))
        .await?;
    targets
        .bed
        .await_replicas("Deployment", ns, "brief", MINUTE, |n| n == 2)
        .await?;
    let all = targets.bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    let old_cluster = all[0].status["cluster"].clone();

    lose_coordinators(&targets.bed, &all).await?;
    let fault_at = Timestamp::now();
    // All targets need fewer replicas now, and their history is lost.
    targets.remove_load().await?;
    let after = targets.bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    ensure!(
        after[0].status["cluster"] != old_cluster,
        "the cluster has the same id without its disks"
    );
    let elected_at = election_time(&targets.bed, fault_at).await?;
    targets
        .bed
        .await_replicas("Deployment", ns, "brief", 2 * MINUTE, |n| n == 1)
        .await?;
    let writes = targets.bed.audit.scale_writes(ns, "brief", fault_at)?;
    let down = writes.first().context("no write of brief")?;
    let elapsed = Duration::try_from(down.at.duration_since(elected_at))?;
    println!(
        "figure bed_all_lost_held {:.0} ms",
        elapsed.as_secs_f64() * 1e3
    );
    ensure!(
        elapsed + SECOND >= Duration::from_secs(BRIEF.into()),
        "the window of {BRIEF} s ended after {elapsed:?}: {writes:?}"
    );
    // Targets with a window of five minutes are not scaled.
    for name in (0..TARGETS)
        .map(target_name)
        .chain(["stabilized".to_owned()])
    {
        let writes = targets.bed.audit.scale_writes(ns, &name, fault_at)?;
        ensure!(writes.is_empty(), "{name}: {writes:?}");
    }
    targets.bed.drop_namespace(ns).await;
    Ok(())
}

/// Returns the time of the first election after `since`, from its Event.
async fn election_time(bed: &Bed, since: Timestamp) -> Result<Timestamp> {
    let events = bed.objects("events.k8s.io/v1", "Event", NEAP)?;
    until("the Event of the election", MINUTE, || async {
        let all = events.list(&Default::default()).await?;
        let times = all
            .items
            .iter()
            .filter(|event| event.data["reason"] == "LeaderElected");
        let first = times
            .filter_map(|event| event.data["eventTime"].as_str()?.parse::<Timestamp>().ok())
            .filter(|at| *at >= since)
            .min();
        ready_if(first, Option::is_some)
    })
    .await?
    .context("no LeaderElected event")
}

//! Restores of etcd and of Neap's namespace. `tests/run restore` runs them on a bed of their own.

use anyhow::{Result, ensure};
use kube::ResourceExt;
use neap_e2e::{Coordinator, NEAP, paused_deployment, ready_if, until};
use tokio::time::Instant;

use crate::backup::Backup;
use crate::release::{bed_command, run};
use crate::targets::{
    COORDINATORS, MINUTE, Targets, await_agents, scale_by_pod_count, target_name,
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a bed: tests/run restore --etcd"]
async fn zz_scaling_goes_on_with_a_restored_etcd() -> Result<()> {
    let mut targets = Targets::start("restored-etcd").await?;
    let (bed, ns) = (targets.bed.clone(), targets.ns);
    let bump = ["--bump-revision=1000000000", "--mark-compacted"];
    for (name, flags) in [("plain", &[][..]), ("bumped", &bump[..])] {
        // The snapshot has this target as inactive.
        bed.apply(ns, &paused_deployment(name, 1)).await?;
        bed.apply(ns, &scale_by_pod_count(name, name, 0)).await?;
        bed.await_condition(ns, name, "Active", "False").await?;
        let before = bed.await_healthy(COORDINATORS, MINUTE).await?;
        run(bed_command("NEAP_BED_ETCD")?.arg("save"))?;
        let saved_load = targets.load;

        targets.create_pod(name, name).await?;
        bed.await_condition(ns, name, "Active", "True").await?;
        targets.increase_load().await?;
        targets.await_scaled().await?;
        // The restore does not wait for these writes.
        targets.increase_load().await?;
        run(bed_command("NEAP_BED_ETCD")?.arg("restore").args(flags))?;

        // The load consists of pods, so it has to be created again. That would fail if the restore had left them.
        targets.load = saved_load;
        targets.create_pod(name, name).await?;
        targets.increase_load().await?;
        targets.increase_load().await?;
        let after = await_scaling(&mut targets, &format!("etcd_{name}")).await?;
        until("the lost status", 2 * MINUTE, || async {
            let active = bed.condition(ns, name, "Active").await?.unwrap_or_default();
            ready_if(active, |(status, _, _)| status == "True")
        })
        .await?;
        ensure!(
            restarts(&before) == restarts(&after),
            "a coordinator has restarted"
        );
    }
    bed.drop_namespace(ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a bed: tests/run restore --namespace"]
async fn zz_scaling_goes_on_with_a_restored_namespace() -> Result<()> {
    let mut targets = Targets::start("restored-namespace").await?;
    for (name, volumes) in [("empty_volumes", 0), ("old_volumes", COORDINATORS)] {
        let before = targets.bed.await_healthy(COORDINATORS, MINUTE).await?;
        let mut backup = Backup::take(&targets.bed).await?;
        // Each volume is of another age, and none has the last decisions.
        for coordinator in before.iter().rev().take(volumes) {
            backup.add_volume(coordinator).await?;
            targets.increase_load().await?;
            targets.await_scaled().await?;
        }
        backup.restore().await?;

        // The former token belongs to a ServiceAccount that is gone.
        targets.bed.forget_viewer_token();
        targets.increase_load().await?;
        let after = await_scaling(&mut targets, name).await?;
        let is_same_cluster = before[0].status["cluster"] == after[0].status["cluster"];
        ensure!(
            is_same_cluster == (volumes > 0),
            "{name}: {}",
            after[0].status
        );
    }
    targets.bed.drop_namespace(targets.ns).await;
    Ok(())
}

/// Waits until all targets follow the load, and prints how long that took. Returns the coordinators once all is healthy.
async fn await_scaling(targets: &mut Targets, name: &str) -> Result<Vec<Coordinator>> {
    let (bed, load, started) = (targets.bed.clone(), targets.load, Instant::now());
    bed.await_replicas("Deployment", targets.ns, &target_name(0), 2 * MINUTE, |n| {
        n == load
    })
    .await?;
    targets.await_scaled().await?;
    println!(
        "figure restore_{name} {:.1} s",
        started.elapsed().as_secs_f64()
    );
    // Only a watch that works shows this one.
    targets.increase_load().await?;
    targets.await_scaled().await?;
    await_agents(&bed).await?;
    until("the label on the leader alone", MINUTE, || async {
        let leader = bed.await_healthy(COORDINATORS, MINUTE).await?[0].name();
        let labelled = bed.pods(NEAP, "neap.dev/role=leader").await?;
        let names: Vec<String> = labelled.iter().map(ResourceExt::name_any).collect();
        ready_if(names, |names| *names == [leader])
    })
    .await?;
    bed.await_healthy(COORDINATORS, MINUTE).await
}

fn restarts(coordinators: &[Coordinator]) -> i32 {
    let pods = coordinators.iter().map(|coordinator| &coordinator.pod);
    pods.map(crate::losses::restarts).sum()
}

//! A rolling update of all coordinators while the load increases, with volumes that are deleted with their pods.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use neap_e2e::COORDINATOR_PODS;

use crate::kept::Kept;
use crate::release::{increase_load_until, upgrade};
use crate::targets::{COORDINATORS, MINUTE, Targets};

/// Returns the id of the cluster, and the ids of its members.
async fn cluster_ids(targets: &Targets) -> Result<(String, BTreeSet<u64>)> {
    let all = targets.bed.await_healthy(COORDINATORS, MINUTE).await?;
    let leader = &all[0].status;
    let members = leader["members"].as_array().into_iter().flatten();
    let ids: Option<BTreeSet<u64>> = members.map(|member| member["id"].as_u64()).collect();
    let id = leader["cluster"].as_str().context("no cluster id")?;
    Ok((id.to_owned(), ids.context("a member without an id")?))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --empty-dirs"]
async fn zz_on_empty_dirs_a_rolling_update_loses_nothing() -> Result<()> {
    let mut targets = Targets::start("empty-dirs").await?;
    let before = cluster_ids(&targets).await?;
    let kept = Kept::read(&targets).await?;
    upgrade(&["--set", "coordinator.podAnnotations.rolled=once"])?;
    let increases = increase_load_until(&mut targets, COORDINATOR_PODS, |pod| {
        pod.annotations().contains_key("rolled")
    })
    .await?;
    let after = cluster_ids(&targets).await?;
    // A replica with an empty volume joins the same cluster as a new member.
    ensure!(
        before.0 == after.0 && before.1.is_disjoint(&after.1),
        "{before:?} became {after:?}"
    );
    println!("observed: all volumes replaced, while the load increased {increases} times");
    kept.check(&targets).await?;
    targets.check().await?;
    targets.bed.drop_namespace(targets.ns).await;
    Ok(())
}

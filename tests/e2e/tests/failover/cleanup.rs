//! A test that fails must leave neither its objects nor its faults to the next one.

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use neap_e2e::{Bed, COORDINATOR, Partition, paused_deployment};

use crate::losses::restarts;
use crate::targets::{COORDINATORS, MINUTE};

const NS: &str = "abandoned";

async fn panic_during_faults() -> Result<()> {
    let bed = Bed::connect().await?;
    let all = bed.await_healthy(COORDINATORS, MINUTE).await?;
    bed.namespace(NS).await?;
    bed.apply(NS, &paused_deployment("web", 1)).await?;
    bed.partition(&all[2], &all[..2], Partition::Both)?;
    bed.suspend(&all[2].pod, COORDINATOR).await?;
    // Unlike `panic!`, this prints no message that would look like a failure.
    std::panic::resume_unwind(Box::new(()))
}

#[tokio::test]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn a_test_that_panics_leaves_no_namespace_and_no_fault() -> Result<()> {
    let bed = Bed::connect().await?;
    // The kubelet would also end a suspension, by a restart.
    let restarts_once_healthy = async || -> Result<i32> {
        let all = bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
        Ok(all.iter().map(|one| restarts(&one.pod)).sum())
    };
    let before = restarts_once_healthy().await?;
    let tasks = tokio::task::LocalSet::new();
    let outcome = tasks
        .run_until(tasks.spawn_local(panic_during_faults()))
        .await;
    ensure!(outcome.is_err(), "expected a panic, found {outcome:?}");
    let namespaces: Api<Namespace> = Api::all(bed.client.clone());
    ensure!(namespaces.get_opt(NS).await?.is_none(), "{NS} is left");
    ensure!(
        restarts_once_healthy().await? == before,
        "a coordinator has restarted"
    );
    Ok(())
}

//! Coordinators with wrong wall clocks: one is ten minutes ahead, one ten minutes behind, and one correct.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use neap_e2e::{COORDINATOR, paused_deployment};

use crate::release::{increase_load_until_image, restore_value, upgrade};
use crate::targets::{
    COORDINATORS, MINUTE, SECOND, TARGETS, Targets, scale_by_pod_count, target_name,
};

/// Stabilisation window of the target `brief` in seconds. All kills of the test happen within it.
const BRIEF: u32 = 60;
/// Number of leaders that are killed. Usually each of the three coordinators is among them.
const KILLS: usize = 3;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn zz_wrong_clocks_do_not_change_stabilisation_windows() -> Result<()> {
    let mut targets = Targets::start("clocks").await?;
    let (bed, ns) = (targets.bed.clone(), targets.ns);
    let restore_image = restore_value("image.tag=test");
    upgrade(&["--set", "image.tag=clocks"])?;
    let increases = increase_load_until_image(&mut targets, "clocks").await?;
    println!("observed: all clocks shifted, while the load increased {increases} times");
    bed.apply(ns, &paused_deployment("brief", 1)).await?;
    // The window runs from the last sync that saw the load. The first sync follows at once.
    let created = Timestamp::now();
    bed.apply(ns, &scale_by_pod_count("brief", "all", BRIEF))
        .await?;
    bed.await_replicas("Deployment", ns, "brief", MINUTE, |n| n > 1)
        .await?;

    let load_removed = Timestamp::now();
    targets.remove_load().await?;
    for _ in 0..KILLS {
        let all = bed.await_healthy(COORDINATORS, MINUTE).await?;
        println!("observed: {} is the leader and is killed", all[0].name());
        bed.kill(&all[0].pod, COORDINATOR)?;
    }
    bed.await_healthy(COORDINATORS, MINUTE).await?;
    bed.await_replicas("Deployment", ns, "brief", 2 * MINUTE, |n| n == 1)
        .await?;
    let writes = bed.audit.scale_writes(ns, "brief", load_removed)?;
    let down = writes.first().context("no write of brief")?;
    let elapsed = Duration::try_from(down.at.duration_since(created))?;
    println!(
        "figure bed_clocks_held {:.0} ms",
        elapsed.as_secs_f64() * 1e3
    );
    ensure!(
        elapsed + SECOND >= Duration::from_secs(BRIEF.into()),
        "the window of {BRIEF} s ended after {elapsed:?}: {writes:?}"
    );
    for name in (0..TARGETS)
        .map(target_name)
        .chain(["stabilized".to_owned()])
    {
        let writes = bed.audit.scale_writes(ns, &name, load_removed)?;
        ensure!(
            writes.is_empty(),
            "{name} was scaled down inside its window: {writes:?}"
        );
    }
    bed.drop_namespace(ns).await;
    restore_image.run().await?;
    bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    Ok(())
}

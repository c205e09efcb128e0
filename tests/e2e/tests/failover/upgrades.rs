//! The rolling upgrade from the last release to this checkout, and the rollback, while the load increases. `tests/run
//! failover --upgrade` installs the release, and runs this test for each kind of volume, without and with interceptors.

use std::path::PathBuf;

use anyhow::{Context, Result};
use neap_e2e::Bed;

use crate::calls::call_warm_route;
use crate::goal;
use crate::groups::SleepingGroup;
use crate::kept::Kept;
use crate::monitor::Monitor;
use crate::release::{apply_definitions, increase_load_until_image, rollback, upgrade, variable};
use crate::targets::{Targets, await_agents};
use crate::tenants::{HostOwner, NamespacePause};
use crate::triggers::Triggers;

/// What needs interceptors.
struct Routes {
    owner: HostOwner,
    groups: Vec<SleepingGroup>,
    warm: Monitor,
}

impl Routes {
    /// Returns `None` if the release was installed without interceptors.
    async fn create(bed: &Bed) -> Result<Option<Self>> {
        if variable("NEAP_RELEASE_VALUES")? == "default" {
            return Ok(None);
        }
        let (owner, group, warm) = tokio::try_join!(
            HostOwner::create(bed),
            SleepingGroup::plain(bed),
            call_warm_route(bed)
        )?;
        let groups = vec![group];
        Ok(Some(Self {
            owner,
            groups,
            warm,
        }))
    }

    /// Leaves the groups awake.
    async fn check(&mut self) -> Result<()> {
        self.owner.check().await?;
        for group in &self.groups {
            group.check_undisturbed()?;
            group.check_wake().await?;
        }
        self.warm.check()?;
        println!("observed: the owner of a host is the same, and no request has failed");
        Ok(())
    }
}

/// All that has to work under both versions, and in between.
struct InUse {
    pause: NamespacePause,
    triggers: Triggers,
    routes: Option<Routes>,
}

impl InUse {
    async fn check(&mut self, kept: &Kept, targets: &Targets) -> Result<()> {
        self.triggers.check().await?;
        kept.check(targets).await?;
        self.pause.check().await?;
        if let Some(routes) = &mut self.routes {
            routes.check().await?;
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --upgrade"]
async fn zz_upgrade_and_rollback_keep_all_state_and_fail_no_trigger() -> Result<()> {
    let commit = variable("NEAP_RELEASE")?;
    let neap = PathBuf::from(variable("NEAP_RELEASE_FOLDER")?).join("bin/neap");
    let mut targets = Targets::start("upgrade").await?;
    let bed = targets.bed.clone();
    await_agents(&bed).await?;
    let (pause, triggers, routes) = tokio::try_join!(
        NamespacePause::create(&bed, &neap),
        Triggers::create(&bed),
        Box::pin(Routes::create(&bed))
    )?;
    let mut in_use = InUse {
        pause,
        triggers,
        routes,
    };
    let kept = Kept::read(&targets).await.context("before the upgrade")?;

    // The steps of the manual.
    apply_definitions()?;
    upgrade(&["--set", "image.tag=test"])?;
    let increases = increase_load_until_image(&mut targets, "test").await?;
    println!("observed: upgraded from {commit}, while the load increased {increases} times");
    let checked = in_use.check(&kept, &targets).await;
    checked.context("after the upgrade")?;

    // The release has to continue what this version has begun, not only its own.
    let sleep = async {
        if let Some(routes) = &mut in_use.routes {
            routes.groups[0].declare_data_disposable()?;
            let all = SleepingGroup::with_sleep_all(&bed).await?;
            routes.groups[0].await_sleep().await?;
            routes.groups.push(all);
        }
        Ok(())
    };
    let renewal = targets.renew_window_and_cooldown();
    tokio::try_join!(Box::pin(sleep), renewal, goal::create(&targets))?;
    let renewed = Kept::read(&targets).await.context("before the rollback")?;
    renewed.check_renewed_since(kept)?;

    rollback()?;
    let increases = increase_load_until_image(&mut targets, &commit).await?;
    println!("observed: rolled back to {commit}, while the load increased {increases} times");
    let checked = in_use.check(&renewed, &targets).await;
    checked.context("after the rollback")?;
    goal::check_still_scales(&targets).await?;
    targets.check().await?;
    Ok(())
}

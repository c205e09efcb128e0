//! Watches that stop without an error, as behind a load balancer that has forgotten the connection.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use neap_e2e::{ready_if, until};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use crate::cluster::{LIMIT, with_cluster};

/// Objects whose watch has shown no sign of life for this long count as outdated (docs/internals/architecture.md).
const MAX_WATCH_AGE: Duration = Duration::from_secs(90);
/// The last bytes may arrive this long after the watches were stopped.
const DELIVERY: Duration = Duration::from_secs(2);
/// The new minimum that the coordinators cannot observe.
const MIN: i64 = 4;
/// Polls in which the event source asks for fewer replicas than that.
const POLLS: usize = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run hostile"]
async fn nothing_is_scaled_down_on_the_view_of_a_frozen_watch() -> Result<()> {
    let ns = "frozen-watch";
    with_cluster(&[ns], async |cluster| {
        let targets = cluster.create_targets(ns, 1).await?;
        let name = targets.first().context("no target")?;
        cluster.scale(ns, name, MIN + 2).await?;

        let proxy = &cluster.proxy;
        proxy.freeze_watches();
        let frozen_at = Instant::now();
        let more = json!({"spec": {"minReplicaCount": MIN}});
        cluster
            .bed
            .merge("keda.sh/v1alpha1", "ScaledObject", ns, name, more)
            .await?;
        sleep_until(frozen_at + MAX_WATCH_AGE + DELIVERY).await;

        cluster.source.set(ns, name, 1);
        until("polls with the lower value", LIMIT, || async {
            ready_if(cluster.source.polls(ns, name), |polls| *polls >= POLLS)
        })
        .await?;
        proxy.allow_new_watches();
        cluster.await_replicas(ns, name, MIN).await?;
        let writes = proxy.scale_writes(ns, name);
        let mut since = writes.iter().filter(|write| write.at >= frozen_at);
        ensure!(
            since.all(|write| write.replicas >= MIN),
            "scaled below the minimum of {MIN}: {writes:?}"
        );
        Ok(())
    })
    .await
}

//! Starts and stops the task of each ScaledJob.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_consensus::Consensus;
use neap_kube::{ScaledJobs, WatchedScaledJob};
use neap_units::ObjectKey;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::context::{JobContext, NamespaceSlots};
use crate::runner::Runner;

/// Interval at which a follower checks for a lease, and minimum time between two passes over all ScaledJobs.
const INTERVAL: Duration = Duration::from_millis(200);

struct Task {
    object: watch::Sender<Arc<WatchedScaledJob>>,
    _running: AbortOnDropHandle<()>,
}

/// Runs the ScaledJobs whenever this replica has the lease, until it is dropped.
pub async fn run(context: JobContext, consensus: Consensus, objects: watch::Receiver<ScaledJobs>) {
    let context = Arc::new(context);
    context.auth.cache.wait_until_synced().await;
    loop {
        if let Some(lease) = consensus.lease() {
            tokio::select! {
                biased;
                () = consensus.lease_ended(lease.leader()) => {}
                () = lead(&context, objects.clone()) => {}
            }
        }
        context
            .clock
            .sleep_until(context.clock.boottime() + INTERVAL)
            .await;
    }
}

async fn lead(context: &Arc<JobContext>, mut objects: watch::Receiver<ScaledJobs>) {
    let mut tasks: HashMap<ObjectKey, Task> = HashMap::new();
    let mut slots: HashMap<Arc<str>, Arc<NamespaceSlots>> = HashMap::new();
    objects.mark_changed();
    while objects.changed().await.is_ok() {
        let mut current = objects.borrow_and_update().clone();
        current.retain(|_, watched| watched.object.metadata.deletion_timestamp.is_none());
        tasks.retain(|key, task| {
            let uid = &task.object.borrow().object.metadata.uid;
            current
                .get(key)
                .is_some_and(|watched| watched.object.metadata.uid == *uid)
        });
        slots.retain(|_, slots| Arc::strong_count(slots) > 1);
        for (key, watched) in current {
            let task = tasks.entry(key).or_insert_with_key(|key| {
                let (object, receiver) = watch::channel(watched.clone());
                let slots = slots.entry(key.namespace.clone()).or_default().clone();
                let runner = Runner::new(context.clone(), slots, key.clone(), receiver);
                Task {
                    object,
                    _running: AbortOnDropHandle::new(tokio::spawn(runner.run())),
                }
            });
            task.object.send_if_modified(|known| {
                let former = std::mem::replace(known, watched);
                needs_new_round(&former, known)
            });
        }
        context
            .clock
            .sleep_until(context.clock.boottime() + INTERVAL)
            .await;
    }
}

/// Neap's own writes start no round. With some strategies, each round creates further Jobs.
fn needs_new_round(former: &WatchedScaledJob, current: &WatchedScaledJob) -> bool {
    let settings = |watched: &WatchedScaledJob| {
        (
            watched.object.metadata.generation,
            watched.object.is_paused(),
        )
    };
    settings(former) != settings(current) || former.error != current.error
}

//! The controller of ScaledJobs.

use std::collections::HashMap;
use std::sync::Arc;

use neap_cluster::ApiError;
use neap_control::{Change, Controller, Followed, Next, Queue};
use neap_kube_access::{ScaledJobs, WatchedScaledJob};
use neap_units::ObjectKey;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};

use crate::context::JobContext;
use crate::rows;
use crate::runner::Runner;

/// Maximum number of concurrent requests for the Jobs and pods of one namespace.
const API_REQUESTS: usize = 4;

/// Runs the ScaledJobs whenever this replica leads, until it is dropped.
pub async fn run(context: JobContext, objects: watch::Receiver<ScaledJobs>) {
    let context = Arc::new(context);
    context.auth.cache.wait_until_synced().await;
    let controller = JobController::new(context.clone(), objects.clone());
    tokio::join!(
        rows::follow(&context, objects),
        context.control.run(&controller)
    );
}

pub(crate) struct JobController {
    context: Arc<JobContext>,
    objects: Followed<WatchedScaledJob>,
    /// By namespace.
    api_slots: Mutex<HashMap<Arc<str>, Arc<Semaphore>>>,
}

impl JobController {
    pub(crate) fn new(context: Arc<JobContext>, objects: watch::Receiver<ScaledJobs>) -> Self {
        Self {
            context,
            objects: Followed::new(objects),
            api_slots: Mutex::default(),
        }
    }

    fn api_slots_of(&self, namespace: &Arc<str>) -> Arc<Semaphore> {
        let mut all = self.api_slots.lock();
        all.retain(|_, slots| Arc::strong_count(slots) > 1);
        let new = || Arc::new(Semaphore::new(API_REQUESTS));
        all.entry(namespace.clone()).or_insert_with(new).clone()
    }
}

impl Controller for JobController {
    const NAME: &'static str = "scaled_jobs";
    /// A round mostly waits for its event sources. Only its requests to the API server need slots.
    const SLOTS: usize = usize::MAX;

    type Key = ObjectKey;
    type Memory = Option<Box<Runner>>;

    async fn watch(&self, queue: &Queue<ObjectKey>) {
        self.objects.watch(queue, compare).await;
    }

    async fn reconcile(
        &self,
        key: &ObjectKey,
        memory: &mut Self::Memory,
    ) -> Result<Next, ApiError> {
        let object = self.objects.get(key);
        let Some(object) = object.filter(|object| !is_deleted(&object.borrow())) else {
            return Ok(Next::Done);
        };
        let runner = memory.get_or_insert_with(|| {
            let slots = self.api_slots_of(&key.namespace);
            Box::new(Runner::new(
                self.context.clone(),
                slots,
                key.clone(),
                object,
            ))
        });
        let wakeup = runner.step_isolated().await;
        Ok(Next::After(wakeup.since(self.context.clock.boottime())))
    }

    async fn news(&self, memory: &mut Self::Memory) {
        match memory {
            Some(runner) => runner.wait_for_push().await,
            None => std::future::pending().await,
        }
    }
}

fn is_deleted(watched: &WatchedScaledJob) -> bool {
    watched.object.metadata.deletion_timestamp.is_some()
}

/// Neap's own writes start no round. With some strategies, each round creates further Jobs.
fn compare(former: &WatchedScaledJob, current: &WatchedScaledJob) -> Change {
    let settings = |watched: &WatchedScaledJob| {
        (
            watched.object.metadata.generation,
            watched.object.is_paused(),
        )
    };
    if former.object.metadata.uid != current.object.metadata.uid
        || is_deleted(former) != is_deleted(current)
    {
        Change::Replaced
    } else if settings(former) != settings(current) || former.error != current.error {
        Change::Edited
    } else {
        Change::None
    }
}

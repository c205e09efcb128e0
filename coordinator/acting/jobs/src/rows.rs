//! Gives each ScaledJob its row in the overview.
//!
//! Every replica knows the objects with their status. The leader adds the numbers of the last round.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kube_core::ResourceExt;
use neap_answers::jobs::{JobRound, JobState};
use neap_api::Condition;
use neap_kube_access::{ScaledJobs, WatchedScaledJob};
use neap_outcomes::JobSink;
use neap_units::ObjectKey;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::context::JobContext;
use crate::strategy;

/// Minimum time between two passes over all ScaledJobs.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum time between them, because KEDA comes and goes without a change of the objects.
const MAX_INTERVAL: Duration = Duration::from_secs(10);

/// The rows of all ScaledJobs.
pub struct JobRows {
    pub(crate) catalog: Arc<dyn JobSink>,
    sources: Mutex<HashMap<ObjectKey, Sources>>,
}

/// What a row is made from.
#[derive(Debug, Default)]
struct Sources {
    watched: Option<Arc<WatchedScaledJob>>,
    is_left_to_keda: bool,
    outcome: Option<Outcome>,
}

/// The outcome of a round, which the status shows later or, without an API server, never.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) conditions: Vec<Condition>,
    pub(crate) round: Option<JobRound>,
    /// Whether the round has left the Jobs to KEDA.
    pub(crate) is_observed: bool,
}

impl JobRows {
    /// Creates rows that are published in `catalog`.
    pub fn new(catalog: Arc<dyn JobSink>) -> Self {
        Self {
            catalog,
            sources: Mutex::default(),
        }
    }

    /// Sets the outcome of the last round; `None` if this replica no longer runs the ScaledJob.
    pub(crate) fn set_outcome(&self, key: &ObjectKey, outcome: Option<Outcome>) {
        let mut all = self.sources.lock();
        let sources = all.entry(key.clone()).or_default();
        sources.outcome = outcome;
        self.publish(key, sources);
    }

    pub(crate) fn set_objects(&self, context: &JobContext, objects: &ScaledJobs) {
        let mut all = self.sources.lock();
        for (deleted, _) in all.extract_if(|key, _| !objects.contains_key(key)) {
            self.catalog.remove_job(&deleted);
        }
        for (key, watched) in objects {
            let sources = all.entry(key.clone()).or_default();
            let is_left_to_keda = context.is_left_to_keda(&key.namespace);
            let is_known = sources
                .watched
                .as_ref()
                .is_some_and(|known| Arc::ptr_eq(known, watched));
            if !is_known || sources.is_left_to_keda != is_left_to_keda {
                (sources.watched, sources.is_left_to_keda) =
                    (Some(watched.clone()), is_left_to_keda);
                self.publish(key, sources);
            }
        }
    }

    fn publish(&self, key: &ObjectKey, sources: &Sources) {
        let Some(watched) = &sources.watched else {
            return;
        };
        let (conditions, round) = match (&sources.outcome, &watched.object.status) {
            (Some(outcome), _) => (&outcome.conditions[..], outcome.round.as_ref()),
            (None, Some(status)) => (&status.conditions[..], None),
            (None, None) => (&[][..], None),
        };
        // Neap takes over only with its next round.
        let was_observed = sources
            .outcome
            .as_ref()
            .is_some_and(|last| last.is_observed);
        let job = JobState {
            labels: watched.object.labels(),
            created: watched.object.creation_timestamp().map(|time| time.0),
            scaling: strategy::scaling(&watched.object.spec),
            conditions,
            is_left_to_keda: sources.is_left_to_keda || was_observed,
            round,
        };
        if let Err(panic) = neap_tasks::isolate("overview", || self.catalog.set_job(key, &job)) {
            tracing::error!(scaled_job = %key, %panic, "cannot describe the ScaledJob");
        }
    }
}

/// Keeps the rows current until the watch of the objects ends.
pub(crate) async fn follow(context: &JobContext, mut objects: watch::Receiver<ScaledJobs>) {
    loop {
        context
            .rows
            .set_objects(context, &objects.borrow_and_update());
        let now = context.clock.boottime();
        context.clock.sleep_until(now + MIN_INTERVAL).await;
        tokio::select! {
            changed = objects.changed() => if changed.is_err() { return },
            () = context.clock.sleep_until(now + MAX_INTERVAL) => {}
        }
    }
}

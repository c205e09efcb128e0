//! When the scale of a member without a ScaledObject is written.

use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{ScaleError, WorkloadSummary};
use neap_units::clock::BootTime;
use tokio_util::sync::CancellationToken;

use super::reconcile_context::ReconcileContext;

/// Time before a write is repeated for the same version. By then, the cache shows one that was applied after all.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The same after a refusal.
const REFUSAL_DELAY: Duration = Duration::from_secs(15);

/// The writes of one member. At most one is in flight.
#[derive(Debug, Default)]
pub(super) struct MemberWrites {
    last: Option<Attempt>,
    /// The object to which a record was added, unless it has run since. If a tool removes that again, Neap does not fight.
    recorded_in: Option<u64>,
    /// Why the replicas that it should have could not be written.
    pub(super) error: Option<ScaleError>,
}

#[derive(Debug)]
struct Attempt {
    to: i32,
    resource_version: Arc<str>,
    /// The object, if the write only adds the record to it.
    adds_record_to: Option<u64>,
    cancel: CancellationToken,
    is_refused: bool,
    /// `None` while it is in flight.
    retry_at: Option<BootTime>,
}

impl Drop for Attempt {
    fn drop(&mut self) {
        self.cancel.cancel();
    }
}

impl MemberWrites {
    /// Returns the `wanted` change of the replicas if it has to be sent now, and what cancels it. Cancels a write that is
    /// no longer wanted.
    pub(super) fn next(
        &mut self,
        workload: &WorkloadSummary,
        wanted: Option<(i32, i32)>,
        context: &ReconcileContext<'_>,
    ) -> Option<((i32, i32), CancellationToken)> {
        self.recorded_in.take_if(|_| workload.replicas > 0);
        self.error.take_if(|_| wanted.is_none());
        self.last.take_if(|last| {
            last.retry_at.is_some_and(|at| {
                last.resource_version != workload.resource_version || !context.waits_until(at)
            })
        });
        if let Some(last) = &self.last {
            if wanted.is_none_or(|(_, to)| to != last.to) {
                last.cancel.cancel();
            }
            return None;
        }
        let change @ (_, to) = wanted?;
        let attempt = self.last.insert(Attempt {
            to,
            resource_version: workload.resource_version.clone(),
            adds_record_to: (to == workload.replicas).then_some(workload.uid_hash),
            cancel: CancellationToken::new(),
            is_refused: false,
            retry_at: None,
        });
        Some((change, attempt.cancel.clone()))
    }

    /// Whether the replicas before its sleep have yet to be recorded in the workload.
    pub(super) fn lacks_record(&self, workload: &WorkloadSummary) -> bool {
        workload.replicas_before_sleep.is_none() && self.recorded_in != Some(workload.uid_hash)
    }

    pub(super) fn finish(&mut self, error: Option<ScaleError>, now: BootTime) {
        let is_refused = matches!(error, Some(ScaleError::Forbidden(_)));
        if let Some(last) = &mut self.last {
            last.is_refused = is_refused;
            last.retry_at = Some(
                now + if is_refused {
                    REFUSAL_DELAY
                } else {
                    RETRY_DELAY
                },
            );
            self.recorded_in = last.adds_record_to.filter(|_| error.is_none());
        }
        self.error =
            error.filter(|error| !matches!(error, ScaleError::Conflict | ScaleError::Cancelled));
    }

    /// Whether a write to zero may have been applied that the cache does not show yet.
    pub(super) fn may_be_stopping(&self) -> bool {
        self.last
            .as_ref()
            .is_some_and(|last| last.to == 0 && !last.is_refused)
    }
}

//! What resizing did, and what it saved.

use std::time::Duration;

use neap_size::PerResource;
use neap_size::rule::Reason;
use neap_units::Timestamp;
use serde::Serialize;

/// The result of [`resize`](super::resize()).
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SizeOutcome {
    /// Number of writes to pods.
    pub resizes: usize,
    /// `None` for a resource whose usage is not in the load.
    pub with_resizing: PerResource<Option<Reservation>>,
    /// The same if all pods kept the size of their template.
    pub without_resizing: PerResource<Option<Reservation>>,
    /// The resizes, and each change of the verdict's reason.
    #[serde(skip)]
    pub events: Vec<SizeEvent>,
}

/// Equal resizes of some pods, or a new verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SizeEvent {
    /// When the rule decided it.
    pub at: Timestamp,
    /// Number of resized pods.
    pub pods: usize,
    /// That of the verdict.
    pub reason: Reason,
    /// The changes, or the verdict's sentence.
    pub message: String,
}

/// How the requests for one resource compare with its usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reservation {
    /// The requests of all pods in cores or GiB, integrated over time.
    pub reserved_seconds: f64,
    /// Time in which the load needs more than the ready pods request.
    pub under_provisioned_seconds: f64,
}

impl Reservation {
    /// Adds a `time` in which so many cores or GiB are `reserved`.
    pub fn add(&mut self, reserved: f64, is_under_provisioned: bool, time: Duration) {
        self.reserved_seconds += reserved * time.as_secs_f64();
        if is_under_provisioned {
            self.under_provisioned_seconds += time.as_secs_f64();
        }
    }
}

//! The goal of a target.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// `neap.dev/max-wait`, with what belongs to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitGoal {
    /// How long a message may wait until a pod takes it.
    pub max_wait: Duration,
    /// `neap.dev/time-per-message`: the inverse of the rate of one pod. It applies until that has been measured.
    pub time_per_message: Option<Duration>,
    /// `neap.dev/pod-concurrency`: the messages on which one pod works at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<u32>,
    /// Whether the user wrote the policies for scaling up in `behavior`. Otherwise they are lifted.
    pub has_up_policies: bool,
}

//! What has been learnt about the pods of a queue.

use std::time::Duration;

use neap_units::Timestamp;
use serde::{Deserialize, Serialize};

/// How the rate of a pod is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Basis {
    /// From messages in flight, the throughput or a short backlog.
    Estimated,
    /// Measured under a backlog.
    Measured,
    /// Raised for a trial, because there has been no backlog for long.
    Trial,
    /// Measured under the backlog that ended a trial. Only releases up to 0.2.0 set it.
    Confirmed,
    /// Learnt before the last rollout.
    FormerRevision,
    /// Not known: it is raised step by step, until a backlog shows it.
    Guess,
    /// From `neap.dev/time-per-message`.
    Stated,
}

/// Messages per second that one pod handles if it never idles.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct PodRate {
    pub(crate) per_second: f64,
    pub(crate) basis: Basis,
    /// The highest rate that was stated or measured for these pods.
    pub(crate) trial_limit: Option<f64>,
    pub(crate) at: Timestamp,
}

/// More than `pods` pods have added no throughput.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Ceiling {
    pub(crate) pods: i32,
    /// Messages per second of all pods together.
    pub(crate) throughput: f64,
    pub(crate) at: Timestamp,
}

/// The pods have become much slower, which may pass.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Slowdown {
    /// Messages per second that one pod handled before.
    pub(crate) former_rate: f64,
    /// Only 0.2.0 needs it, after a rollback.
    pub(crate) since: Timestamp,
}

/// What survives a failover.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Learnt {
    pub(crate) pod_rate: Option<PodRate>,
    pub(crate) start_time: Option<Duration>,
    /// When the oldest of the starting pods was requested. Only set while `start_time` is unknown.
    pub(crate) first_start: Option<Timestamp>,
    /// The revision of the pods from which the rest was learnt.
    pub(crate) revision: Option<u32>,
    pub(crate) ceiling: Option<Ceiling>,
    pub(crate) slowdown: Option<Slowdown>,
    /// Whether messages wait and the pods finish none. Without it, a new leader would add pods for that whole backlog.
    pub(crate) is_stalled: bool,
}

impl Learnt {
    /// Returns it without the values with which a meter cannot continue. They have to be learnt again.
    pub(crate) fn validated(self) -> Self {
        let is_rate = |rate: &f64| rate.is_normal() && *rate > 0.0;
        let pod_rate = self.pod_rate.map(|rate| PodRate {
            trial_limit: rate.trial_limit.filter(is_rate),
            ..rate
        });
        Self {
            pod_rate: pod_rate.filter(|rate| is_rate(&rate.per_second)),
            ceiling: self
                .ceiling
                .filter(|ceiling| ceiling.pods >= 0 && is_rate(&ceiling.throughput)),
            slowdown: self
                .slowdown
                .filter(|slowdown| is_rate(&slowdown.former_rate)),
            ..self
        }
    }
}

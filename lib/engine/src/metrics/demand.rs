//! What one metric asks for, in a form that also applies to another count than the current replicas.

use neap_units::Timestamp;

use crate::observation::Timing;
use crate::pacing::Counts;
use crate::replica_calculator::Tolerances;

/// The number of pods with which a metric would be at its target.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// If the pods that were not read are idle.
    pub(crate) least: f64,
    /// If they are as busy as the HPA assumes when it scales down.
    pub(crate) most: f64,
    /// Like `least`, by the shortest window that the reading has.
    pub(crate) latest: f64,
}

impl Load {
    pub(super) const fn of(pods: f64) -> Self {
        Self {
            least: pods,
            most: pods,
            latest: pods,
        }
    }
}

/// The result of one metric.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Demand {
    /// Replicas that wait for no sync: those of a schedule, a fallback, a goal or held requests.
    Exact(i32),
    /// A measurement, which may be noise.
    Measured {
        /// The proposal for the current replicas.
        replicas: i32,
        load: Load,
        timing: Timing,
    },
}

impl Demand {
    pub(crate) const fn exact(&self) -> Option<i32> {
        match *self {
            Self::Exact(replicas) => Some(replicas),
            Self::Measured { .. } => None,
        }
    }

    pub(crate) const fn load(&self) -> Option<Load> {
        match *self {
            Self::Exact(_) => None,
            Self::Measured { load, .. } => Some(load),
        }
    }

    /// Returns whether the reading will still be the latest one at that time.
    pub(crate) fn lasts_beyond(&self, at: Timestamp) -> bool {
        matches!(self, Self::Measured { timing, .. } if timing.lasts_beyond(at))
    }

    /// Returns what the HPA would propose with its own count. Within the tolerance, the proposal for the current replicas
    /// would confirm every head start.
    pub(crate) fn proposal(&self, counts: Counts, tolerances: Tolerances) -> i32 {
        match *self {
            Self::Measured { replicas, load, .. } if counts.is_ahead() => {
                let hpa = f64::from(counts.hpa);
                if load.least > hpa * (1.0 + tolerances.up) {
                    whole_pods(load.least)
                } else if load.most < hpa * (1.0 - tolerances.down) {
                    whole_pods(load.most).max(replicas.min(counts.hpa))
                } else {
                    counts.hpa
                }
            }
            Self::Exact(replicas) | Self::Measured { replicas, .. } => replicas,
        }
    }
}

/// Rounds a load up. The conversion saturates.
pub(crate) fn whole_pods(load: f64) -> i32 {
    load.ceil() as i32
}

//! Scaling by a goal for the latency.
//!
//! The object's own triggers measure the load, and the HPA's rule turns it into replicas. The goal only changes that rule's
//! inputs: a factor on the targets, and the defaults for window and tolerance.
//!
//! A [`LatencyMeter`] adds up requests. Once per sync, those since the last one form a `period`, from which `learnt` is
//! updated. In it, `steering` moves the factor and the `window` at the pace of the `search`, `brake` checks that added pods
//! help, `ceiling` holds back triggers that a slow dependency inflates, and `savings` follows the count of the written targets.
//!
//! These modules know neither spec nor decision. [`crate::latency_goal`] connects them to an evaluation.

mod brake;
mod ceiling;
mod goal;
mod learnt;
mod meter;
mod period;
mod savings;
mod search;
mod status;
mod steering;
mod window;

pub(crate) use brake::{Brake, Trial};
pub(crate) use ceiling::Ceiling;
pub use goal::LatencyGoal;
pub(crate) use goal::MAX_FACTOR;
pub(crate) use learnt::Learnt;
pub(crate) use meter::Totals;
pub use meter::{LatencyEstimate, LatencyGap, LatencyMeter, LatencySource, RequestCounts};
pub(crate) use period::Pods;
pub(crate) use savings::Savings;
pub(crate) use search::Search;
pub use status::LatencyStatus;
pub(crate) use steering::Steering;
pub(crate) use window::Window;

/// Returns the share that is left after `seconds` of something that fades with the time constant `memory`.
fn fading(seconds: f64, memory: f64) -> f64 {
    (-seconds / memory).exp()
}

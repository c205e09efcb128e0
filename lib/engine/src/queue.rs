//! Scaling a queue by a goal for the wait of its messages.
//!
//! ```text
//! counters ─▶ flow ─┬─▶ arrivals ──┐
//!                   └─▶ pod_rate ──┼─▶ QueueEstimate ─▶ rule ─▶ proposal
//! replicas ─▶ starts ──────────────┘
//! ```
//!
//! `partitions` and `depth` are the parts of `flow` for those sources, and `repeats` filters its input. `calm`, `trials`,
//! `slowdown` and `ceiling` are parts of `pod_rate`. `progress` notices stalled pods, and `rises` sizes the reserve.
//!
//! A [`QueueMeter`] turns successive counters into a [`QueueEstimate`]. It is soft state, which a new leader rebuilds
//! in seconds. What takes longer to learn is part of the estimate, and [`crate::evaluate`] copies it into the decision
//! state. The rule itself depends on nothing but the estimate. `docs/guides/queues.md` explains it for users.

mod arrivals;
mod calm;
mod ceiling;
mod depth;
mod flow;
mod goal;
mod learnt;
mod meter;
mod partitions;
mod pod_rate;
mod progress;
mod repeats;
mod rises;
pub(crate) mod rule;
mod slowdown;
mod starts;
mod trials;

pub use goal::WaitGoal;
pub use learnt::Basis;
pub(crate) use learnt::{Ceiling, Learnt, PodRate, Slowdown};
pub use meter::{QueueEstimate, QueueMeter, Workers};

/// Returns the middle of `values`, or the higher of the two in the middle.
fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

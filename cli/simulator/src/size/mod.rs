//! Resizes the pods of a finished simulation, as a VerticalPodAutoscaler asks.
//!
//! A resize changes neither the base of a utilisation target nor the pods' readiness, so the replicas are simulated
//! first. This assumes that nodes have room, and that a changed limit does not change what the triggers read.

mod manifest;
mod outcome;
pub(crate) mod print;
mod resize;

pub(crate) use manifest::Vpa;
pub use manifest::horizontal_targets;
pub use outcome::{Reservation, SizeEvent, SizeOutcome};
pub use resize::{Sizing, resize};

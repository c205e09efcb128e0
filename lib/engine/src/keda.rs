//! KEDA's rules: pauses, scaling to and from zero, and ScaledJobs.
//!
//! Its fallbacks and formulas are in [`crate::inputs`], because they apply before the HPA's rules see a value.

pub(crate) mod activation;
mod cooldown;
pub mod jobs;
pub(crate) mod pause;

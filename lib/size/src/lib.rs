//! How large containers should be, and when their pods are resized. There is no I/O and no clock.

mod resources;

pub use resources::{PerResource, Recommendation, Requirements, Resource};

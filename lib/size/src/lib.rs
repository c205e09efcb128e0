//! How large containers should be, and when their pods are resized. There is no I/O and no clock.

pub mod answers;
mod history;
pub mod json;
mod resources;
pub mod rule;

pub use history::{
    Bucket, ContainerHistory, DEFAULT_POD_FLOOR, Evidence, RETENTION, Timeline, TimelinePoint,
    Usage, container_floor,
};
pub use resources::{PerResource, Recommendation, Requirements, Resource};

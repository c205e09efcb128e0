//! A queue and the pods that work on it.
//!
//! ```text
//! load ──▶ arrivals ──▶ neap_models::Queue ──▶ source ──▶ trigger, meter
//! ```
//!
//! `service` builds the queue of requests from the same parts. For their latency, `spread` adds a queue at each pod.

mod arrivals;
mod model;
mod running;
mod service;
mod service_model;
mod source;
mod spread;

pub use model::{QueueModel, Spacing};
pub use neap_models::QueueSummary;
pub use running::QueueInput;
pub(crate) use running::RunningQueue;
pub use service::RequestSummary;
pub(crate) use service::Service;
pub use service_model::{ServiceModel, Signal};
pub use source::{LagLimit, Measure, QueueSource};
pub(crate) use spread::Spread;

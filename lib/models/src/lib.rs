//! Models of queues and services with their pods, for `neap simulate` and the engine's tests.
//!
//! Time passes in ticks, and the messages of one tick travel together. So a busy queue costs no more than a quiet one.
#![forbid(unsafe_code)]

mod backlog;
mod partitioned;
mod poisson;
mod prefetching;
mod queue;
pub mod service;
mod shared;
mod statistics;
mod ticks;
mod waits;

pub use backlog::Backlog;
pub use partitioned::ConsumerGroup;
pub use poisson::poisson;
pub use queue::{Consumers, Faults, Queue};
pub use shared::Shared;
pub use statistics::Statistics;
pub use ticks::Ticks;
pub use waits::{QueueSummary, Waits};

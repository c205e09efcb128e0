//! Times the requests of routes with a latency goal.
//!
//! The time runs from a request's arrival to the end of its response. It stops while the client sends or receives, because
//! more pods do not make a client faster.

mod stopwatch;
mod transfer;

pub(crate) use stopwatch::{Outcome, Stopwatch, begins_stream};
pub(crate) use transfer::Upload;

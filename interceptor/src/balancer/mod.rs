//! Distributes the requests of a route among its endpoints, and holds those that have to wait.
//!
//! A request gets an endpoint only when that endpoint is ready and has room. So pods that start later
//! take their share of the requests that wait. [`slots`] chooses the endpoint, [`queue`] keeps the
//! order of the requests, and [`probe`] finds out when a pod accepts connections. Where the addresses of pods
//! cannot be used, the Service is the only endpoint.

mod backend;
mod changes;
mod cold_start;
mod idle_time;
mod limits;
mod probe;
mod queue;
mod retry_budget;
mod service_slot;
mod slots;
mod visit;

pub(crate) use backend::{Backend, TICK};
pub(crate) use changes::Changes;
pub(crate) use limits::Limits;
pub(crate) use slots::Way;
pub(crate) use visit::{Admission, Refusal, Visit};

#[cfg(test)]
#[path = "balancer_test.rs"]
mod tests;

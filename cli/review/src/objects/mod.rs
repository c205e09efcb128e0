//! Reads the workloads, their autoscalers and their surroundings from the API server.

mod backends;
mod json;
mod listing;
mod moves;
mod scope;
mod workloads;

pub(crate) use json::amount;
pub use listing::ClusterObjects;
pub(crate) use scope::{Inventory, read};

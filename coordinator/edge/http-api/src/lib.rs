//! The coordinator's HTTP port: metrics, probes and the read-only API. The types of its answers are in `neap-answers`.

mod access;
mod diagnosis;
mod groups;
mod members;
mod memo;
mod overview;
mod pod_values;
mod router;
mod sizes;
mod target_list;
mod targets;
mod throttling;
mod top;
mod top_nodes;
mod top_query;
mod values;

pub use access::HttpAccess;
pub use diagnosis::Platform;
pub use overview::Catalog;
pub use router::{HttpState, router};
pub use sizes::size_router;

//! The resource metrics API, `metrics.k8s.io`, in place of metrics-server. HPAs, VPAs and `kubectl top` read it.
//!
//! The API server authorizes each request and passes it to any replica. Only the leader receives the signals of the
//! agents, so a follower forwards the query to it.

mod api_service;
mod client_verifier;
mod forwarder;
mod metrics;
mod query;
mod response;
mod server;
mod status;
mod usage;

pub use server::ResourceMetricsServer;
pub use usage::Usage;

const GROUP: &str = "metrics.k8s.io";

/// Both have the same fields. Kubernetes 1.37 has added `v1`.
const VERSIONS: [&str; 2] = ["v1", "v1beta1"];

//! The HTTP data path: proxies requests, and holds those for workloads without replicas until a pod is ready.
//!
//! ```text
//! client ─▶ proxy ─route─▶ balancer ─endpoint─▶ upstream ─▶ pod
//!             ▲               │
//!          routing          load
//!             ▲               ▼
//!             └─── session ═══╧═gRPC═▶ coordinator
//! ```
//!
//! The coordinators send routes with their endpoints, and receive how many requests each route has. The
//! interceptor has no access to the API server. Without a coordinator, it sends requests through the routes' Services.
#![forbid(unsafe_code)]

mod admin;
mod balancer;
mod batched;
mod config;
mod error;
mod executor;
mod hop_by_hop;
#[cfg(test)]
mod hyper_assumptions;
mod latency;
mod listener;
mod load;
mod metrics;
mod namespace_ports;
mod proxy;
mod route_set;
mod routes;
mod routes_file;
mod routing;
mod run;
mod session;
mod socket;
mod static_response;
mod tls;
mod upstream;
mod when_woken;

pub use batched::runtime_builder;
pub use config::Config;
pub use error::Error;
#[cfg(feature = "fuzzing")]
pub use proxy::fuzzing;
pub use run::{Handle, run, run_with};
pub use tls::{TlsConfig, TlsError};

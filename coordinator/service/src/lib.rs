//! The part of the coordinator that needs no API server: the log, signals, polls, decisions and the HTTP API.
//!
//! `neap-coordinator` runs it in a cluster, `neap-local` on a folder of manifests. Both start a [`Service`] with their own
//! implementations of the ports. So `neap up` compiles none of the controllers that exist only in a cluster.

mod agent_server;
mod event_sources;
mod histories;
pub mod http_server;
mod memory_pressure;
mod process_memory;
mod service;

pub use agent_server::{INTERCEPTORS, follow_routes, serve_agents};
pub use event_sources::{EventSourceFlags, EventSourceSettings};
pub use neap_recommender::SizeSettings;
pub use process_memory::{ResidentMemory, resident_memory};
pub use service::{Ports, Service, ServiceConfig, ServiceError, trigger_context};

//! The coordinator: wires the other crates together and contains no logic of theirs.
//!
//! [`kubernetes`] runs it in a cluster, `neap-local` on a folder of manifests. Both start a [`Service`] with their own
//! implementations of the ports.

pub mod config;
pub mod kubernetes;
pub mod process;

mod agent_server;
mod capacity;
mod controllers;
mod drivers;
mod event_sources;
mod http_server;
mod service;
mod startup_health;

pub use agent_server::{follow_routes, serve_agents};
pub use drivers::trigger_context;
pub use event_sources::EventSourceSettings;
pub use service::{Ports, Service, ServiceConfig, ServiceError};

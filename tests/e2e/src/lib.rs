//! Support code for the end-to-end tests: the test bed, objects to apply, a load generator, and a reader of the API
//! server's audit log, which records what was written and when.
//!
//! The tests are in `tests/`. They are marked `ignore` because they need a test bed, which is a real Kubernetes control
//! plane with Neap installed: `tests/run --test NAME` starts one and runs a test.

mod audit;
mod bed;
mod coordinators;
mod driver;
mod fake_llm;
mod fleet;
mod http_server;
mod objects;
mod pods;
mod tiers;
mod undo;
mod wait;
mod worker_server;

pub use audit::{Audit, ScaleWrite, Write, requested_replicas};
pub use bed::{Bed, NEAP};
pub use coordinators::{COORDINATOR, COORDINATOR_PODS, Coordinator, Partition};
pub use driver::{Load, LoadReport, drive, send_request};
pub use fake_llm::{FakeLlm, LAST_EVENT};
pub use http_server::{close_connections, serve_http};
pub use objects::{REFUSING_SOURCE, Workload, paused_deployment, scaled_object, service};
pub use pods::first_container;
pub use tiers::Tier;
pub use undo::Undo;
pub use wait::{Probe, ready_if, until};
pub use worker_server::WorkerServer;

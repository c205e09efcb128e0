//! Checks manifests with the rules of the API server and of the coordinator, without either. `neap lint` prints the
//! findings, and `neap simulate` compiles its object here.
//!
//! ```text
//! files ──▶ documents ──▶ structure ──▶ kinds ──▶ scaled ──▶ findings
//!               └───────▶ neighbours ──▶ offline ───┘
//! ```
//!
//! The rules themselves are in `neap-api`, `neap-triggers` and `neap-decision`. Start reading at [`check`].
#![forbid(unsafe_code)]

mod addresses;
mod adoption;
mod budget;
mod busy_pods;
mod cooldown;
mod credentials;
mod files;
mod finding;
mod group;
mod hpa;
mod job_triggers;
mod kinds;
mod latency_goal;
mod metrics;
mod near_miss;
mod neighbours;
mod never_active;
pub mod offline;
mod pod_metrics;
mod replicas;
mod rivals;
mod route;
mod scaled;
mod service;
mod structure;
mod target;
mod vpa;

pub use budget::BLOCKED_DRAINS;
pub use files::Files;
pub use finding::{Finding, Severity};
pub use hpa::hpa_spec;
pub use kinds::{Kinds, check};
pub use neighbours::{Coverage, NEIGHBOUR_KINDS, Neighbours, autoscaler_kind};

//! Compiles the spec of a ScaledObject or an HPA, and decides the replicas of its target. Nothing here does I/O or reads
//! a clock, so the decider, the webhook, `neap lint` and `neap simulate` all run the same code.
//!
//! ```text
//!  object, references ─> compile ─> CompiledSpec ─┬─> decide ─> draft ─> replicas, next state, reasons
//!  readings, pods, decision state ────────────────┘
//! ```
//!
//! Start reading at [`compile`] and [`decide`].
#![forbid(unsafe_code)]

mod behavior;
mod compiled_hpa;
mod compiled_spec;
mod decision;
mod formula_resources;
mod group;
mod invalid_spec;
mod invalid_triggers;
mod latency_goal;
mod pacing;
mod polling_defaults;
mod polling_intervals;
mod references;
mod replica_schedule;
mod trigger_specs;
mod wait_goal;
mod work_in_progress;

pub use compiled_hpa::compile_hpa;
pub use compiled_spec::{
    CompileInput, CompiledSpec, compile, measures_requests, pause, scaler_info, spec_of_limits,
};
pub use decision::{Circumstances, Decision, decide};
pub use formula_resources::is_formula_input;
pub use invalid_spec::{InvalidSpec, SpecFault};
pub use neap_cluster::hpa_latency_goal;
pub use pacing::{MIN_DEADLINE_WAIT, write_interval};
pub use polling_defaults::{ADAPTER_INTERVAL, FastPolling, PollingDefaults};
pub use polling_intervals::failure_interval;
pub use references::{Credentials, References};
pub use replica_schedule::ReplicaSchedule;

//! Runs the workloads of a folder of manifests as processes of this machine (`neap up`). It takes the place of the API
//! server, the workload controllers, the kubelet and kube-proxy, as far as trying out Neap needs them.
//!
//! ```text
//! folder ──▶ store ──▶ supervisor ──▶ pod_runner ──▶ container (spawn, probe, environment)
//!              ▲           │  └─────▶ service_proxy
//! scaler ──────┘           └────────▶ ClusterCache (pods and targets)
//! ```
//!
//! [`Programs`] runs the coordinator, the agent and the interceptor on it. This crate makes no scaling decisions. Those
//! come from the same code that runs in a cluster.

mod agent;
mod api_objects;
mod atomic_write;
mod cgroups;
mod cluster;
mod config;
mod container;
mod coordinator;
mod environment;
mod error;
mod finalizers;
mod folder;
mod ids;
mod interceptor;
mod journal;
mod lock;
mod logs;
mod pod;
mod pod_runner;
mod ports;
mod probe;
mod processes;
mod programs;
mod relay;
mod replica;
mod report;
mod rollout;
mod routes;
mod scaler;
mod service_names;
mod service_proxy;
mod spawn;
mod status_writer;
mod store;
mod supervisor;
mod workload;

pub use config::LocalConfig;
pub use coordinator::LocalCoordinator;
pub use error::UpError;
pub use folder::{FolderError, check_folder};
pub use neap_history::{DecisionLog, LatestDecision};
pub use neap_interceptor::runtime_builder;
pub use neap_service::resident_memory;
pub use programs::Programs;
pub use report::{Fault, Location, ReplicaChange, Report, Reports};

/// Name of the only node.
const NODE: &str = "local";

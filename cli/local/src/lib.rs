//! Runs the workloads of a folder of manifests as processes of this machine (`neap up`). It takes the place of the API
//! server, the workload controllers, the kubelet and kube-proxy, as far as trying out Neap needs them.
//!
//! ```text
//! folder ──▶ store ──▶ supervisor ──▶ pod ──▶ container (spawn, probe, environment)
//!              ▲           │  └─────▶ service_proxy
//! scaler ──────┘           └────────▶ ClusterCache (pods and targets)
//! ```
//!
//! This crate makes no scaling decisions. Those come from the same code that runs in a cluster.

mod api_objects;
mod atomic_write;
mod cgroups;
mod cluster;
mod container;
mod environment;
pub mod folder;
mod ids;
mod journal;
mod lock;
mod logs;
mod pod;
mod probe;
mod replica;
mod report;
mod rollout;
mod routes;
mod scaler;
mod service_proxy;
mod spawn;
mod status_writer;
mod store;
mod supervisor;
mod workload;

pub use cgroups::CGROUP_MOUNT;
pub use cluster::{LocalCluster, LocalError};
pub use replica::RunningPod;
pub use report::{Fault, Location, ReplicaChange, Report, Reports};
pub use scaler::LocalScaler;
pub use status_writer::LocalStatusWriter;
pub use store::LocalStore;

/// Name of the only node.
pub const NODE: &str = "local";

//! Reads objects from an API server, and keeps them current in the cache.
//!
//! There is one watch per kind, or one per kind and namespace if the watched namespaces are restricted. Only the fields
//! that Neap needs are cached.

mod cached_kinds;
mod config_changes;
mod host_record;
mod keda_lease;
mod keda_operator;
mod keda_pods;
mod kube_source;
mod members;
mod pauses;
mod routes;
mod sync_progress;
mod targets;

pub use kube_source::KubeSource;

//! Access to a cluster and its coordinator, with the flags and error texts of kubectl.

mod access;
mod api_error;
mod connect;
mod coordinator;
mod flags;
mod kind;
mod pod_endpoint;
mod pod_request;
mod proxy;
mod route;
mod scope;
mod token;

pub(crate) use access::{Right, has_cluster_rights, service_account};
pub(crate) use api_error::from_api;
pub(crate) use connect::{Cluster, block_on, namespace};
pub(crate) use coordinator::{COORDINATOR_SELECTOR, Coordinator, ReplicaChoice, neap_namespace};
pub(crate) use flags::{ClusterFlags, CoordinatorFlags, parse_address};
pub(crate) use kind::ScalerKind;
pub(crate) use pod_endpoint::PodEndpoint;
pub(crate) use pod_request::{PodPort, ProxyError, container_port, too_large};
pub(crate) use proxy::is_loopback;
pub(crate) use scope::{Scope, ScopeFlags};

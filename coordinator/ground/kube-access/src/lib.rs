//! The watches and requests that crates of several rows send to an API server.
//!
//! [`ObjectWatcher`] and [`run_watch`] list and watch objects. [`Discovery`] finds the resource of a kind, and [`KubeReader`]
//! reads single objects. [`StatefulSetClient`] reads and changes the coordinators' own StatefulSet.
//!
//! This crate does not know who leads. Writes that need the leader's lease go through `neap-control`.

mod bypass_slices;
mod coordinator_pods;
mod discovery;
mod dynamic_watch;
mod error_response;
pub mod metrics_request;
mod namespace_ports;
mod new_event;
mod node_labels;
mod object_page;
mod patch_params;
mod reader;
mod replacing_namespaces;
mod scope;
mod stateful_set;
mod watch;
mod watched_objects;

pub use bypass_slices::{BypassSlice, BypassSlices, EndpointState, SliceEndpoint};
pub use coordinator_pods::{COORDINATOR_LABEL, COORDINATOR_LEASE, coordinator_pods};
pub use discovery::{Discovery, scale_path};
pub use dynamic_watch::{DynamicWatch, Observed};
pub use error_response::{DEFAULT_RETRY_AFTER, retry_after, status_message};
pub use kube::Client;
pub use new_event::{NewEvent, Regarding};
pub use node_labels::NodeLabels;
pub use object_page::{ObjectPage, UndecodableObject};
pub use patch_params::patch_params;
pub use reader::KubeReader;
pub use scope::{NamespacedApis, Scope, dynamic_api, includes_namespace};
pub use stateful_set::{
    BootstrapPods, Claimant, CoordinatorPod, RECOVER_ANNOTATION, StatefulSetClient,
    StatefulSetError, StatefulSetState,
};
pub use watch::{Watch, WatchError, WatchHandler, is_forbidden, is_unwatchable, run_watch};
pub use watched_objects::{
    ObjectWatcher, ScaledJobs, Watched, WatchedKind, WatchedObjects, WatchedScaledJob,
};

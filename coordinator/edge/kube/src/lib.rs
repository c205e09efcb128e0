//! Connects the coordinator to a Kubernetes API server.
//!
//! Implements the interfaces of `neap-cluster` that read objects and scale targets. Keeps up the objects of KEDA that only
//! need a status or a finalizer: authentications, routes and deleted ones. Also publishes who leads.
//!
//! Watches, discovery and other reads that lower rows need too are in `neap-kube-access`.

mod adapter_reader;
mod api_server_probe;
mod authentication_controller;
mod capacity;
mod client;
mod finalizer_remover;
mod host_recorder;
mod keda_wording;
mod leader_labeler;
mod lifecycle_events;
mod route_controller;
mod scaler;
mod source;
mod usage_reader;
mod user_agent;

pub use api_server_probe::ApiServerProbe;
pub use authentication_controller::AuthenticationController;
pub use capacity::{CapacityWatches, KubeAnnotator, KubeAutoscalerReader, KubeBufferWriter};
pub use client::{ClientError, infer_client};
pub use finalizer_remover::FinalizerRemover;
pub use host_recorder::HostRecorder;
pub use leader_labeler::LeaderLabeler;
pub use lifecycle_events::LifecycleEvents;
pub use route_controller::RouteController;
pub use scaler::KubeScaler;
pub use source::KubeSource;
pub use usage_reader::KubeUsageReader;
pub(crate) use user_agent::user_agent;

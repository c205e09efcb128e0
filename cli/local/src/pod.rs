//! What the parts of a replica share: its spec, its events and its context.

use std::path::PathBuf;
use std::sync::Arc;

use neap_units::clock::Clock;
use tokio::sync::mpsc;

use crate::cgroups::Cgroups;
use crate::journal::Journal;
use crate::report::Reports;
use crate::spawn::Spawner;
use crate::store::LocalStore;
use crate::workload::Workload;

/// A `containerPort` and the port that the replica listens on instead. All replicas share the machine's network, so
/// each one needs its own ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PodPort {
    pub(crate) declared: u16,
    pub(crate) actual: u16,
}

/// Identity and template of a replica.
#[derive(Debug, Clone)]
pub(crate) struct PodSpec {
    pub(crate) uid: String,
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) workload: Arc<Workload>,
    pub(crate) ports: Vec<PodPort>,
    pub(crate) state_dir: PathBuf,
}

/// An event of a replica, for the supervisor. `container` is an index into the containers of the template.
#[derive(Debug)]
pub(crate) enum PodEvent {
    /// The process of a container was started.
    Started {
        container: usize,
        container_id: String,
        pid: u32,
    },
    /// The process of a container ended.
    Exited { container: usize },
    /// A container became ready or unready.
    ReadinessChanged { container: usize, ready: bool },
    /// All containers have stopped. This is the last event.
    Stopped,
}

/// Sends events with the UID of their pod.
pub(crate) type PodEventSender = mpsc::Sender<(String, PodEvent)>;

/// What the replicas of all workloads use.
pub(crate) struct PodContext {
    pub(crate) store: Arc<LocalStore>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) reports: Reports,
    pub(crate) spawner: Spawner,
    pub(crate) journal: Journal,
    /// `None` if this machine does not allow cgroups.
    pub(crate) cgroups: Option<Cgroups>,
    /// Client for `httpGet` probes.
    pub(crate) http: reqwest::Client,
    /// Variables that every container inherits.
    pub(crate) inherited_env: Vec<(String, String)>,
    /// Folder for the output of containers.
    pub(crate) log_dir: PathBuf,
}

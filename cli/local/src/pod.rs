//! One replica: runs its containers until it is stopped.

use std::path::PathBuf;
use std::sync::Arc;

use neap_units::clock::Clock;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::cgroups::Cgroups;
use crate::container::ContainerRunner;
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

/// Runs a replica until `stop` is cancelled and all of its containers have stopped.
pub(crate) async fn run_pod(
    spec: Arc<PodSpec>,
    context: Arc<PodContext>,
    stop: CancellationToken,
    events: PodEventSender,
) {
    let mut containers = JoinSet::new();
    for (index, container) in spec.workload.containers().iter().enumerate() {
        let runner = ContainerRunner {
            pod: spec.clone(),
            context: context.clone(),
            events: events.clone(),
            index,
            container: container.clone(),
        };
        let stop = stop.clone();
        let running = async move { runner.run(stop).await };
        containers.spawn(neap_tasks::counted("container", running));
    }
    while containers.join_next().await.is_some() {}
    if let Some(cgroups) = &context.cgroups {
        cgroups.remove_pod(&spec.uid);
    }
    // Fails if the supervisor has ended.
    let _ = events.send((spec.uid.clone(), PodEvent::Stopped)).await;
}

//! The simulated cluster: which pods run on which node, and what the agents and the API server have in common.
//!
//! Two targets per node have three replicas each, on different nodes. The other pods of a node belong to workloads that
//! are not scaled. Half of the targets are scaled by CPU, the others by their accept queue. The queues of a few targets
//! fill up each second. Such a target gets a fourth replica, until its queue is empty again.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use neap_load::replicas::names::monotonic;
use serde_json::Value;

use crate::coordinator::scrapes::TARGETS_PER_POD_METRIC;

/// Pods of a node while no queue is full.
pub(crate) const PODS_PER_NODE: usize = 30;
/// Targets per node.
pub(crate) const TARGETS_PER_NODE: usize = 2;
/// Replicas of a target.
pub(crate) const MIN_REPLICAS: usize = 3;
/// Replicas of a target whose queue is full.
pub(crate) const MAX_REPLICAS: usize = 4;
/// Port whose accept queue is measured.
pub(crate) const PORT: u16 = 8080;
/// Waiting connections that need one replica.
pub(crate) const CONNECTIONS_PER_REPLICA: u64 = 40;
/// Waiting connections of a full queue. They need far more than [`MAX_REPLICAS`], so that the average over the trigger's
/// window exceeds its target after some milliseconds.
const FULL_QUEUE: u64 = 2_000;
/// Distance between the nodes of two replicas.
pub(crate) const NODE_DISTANCE: usize = 7;
/// Targets per namespace.
pub(crate) const TARGETS_PER_NAMESPACE: usize = 50;

/// A pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pod {
    /// A replica of a target.
    Replica { target: usize, replica: usize },
    /// A pod that is not scaled.
    Other { node: usize, index: usize },
}

impl Pod {
    /// Returns the index of its node in a cluster of `nodes`.
    pub(crate) fn node(self, nodes: usize) -> usize {
        match self {
            Self::Replica { target, replica } => {
                (target / TARGETS_PER_NODE + replica * NODE_DISTANCE) % nodes
            }
            Self::Other { node, .. } => node,
        }
    }

    pub(crate) fn uid(self) -> String {
        match self {
            Self::Replica { target, replica } => {
                format!("{target:08x}-{replica:04x}-4000-8000-000000000001")
            }
            Self::Other { node, index } => format!("{node:08x}-{index:04x}-4000-8000-000000000002"),
        }
    }

    pub(crate) fn container_id(self) -> String {
        format!("{:0>64}", self.uid().replace('-', ""))
    }

    /// Returns the workload of the pod, which is also the value of its label `app`.
    pub(crate) fn workload(self) -> String {
        match self {
            Self::Replica { target, .. } => target_name(target),
            Self::Other { node, index } => format!("other-{node}-{index}"),
        }
    }

    pub(crate) fn namespace(self) -> String {
        match self {
            Self::Replica { target, .. } => namespace(target),
            Self::Other { node, .. } => namespace(node * TARGETS_PER_NODE),
        }
    }

    /// Returns the index among all replicas of the workload.
    pub(crate) fn ordinal(self) -> usize {
        match self {
            Self::Replica { replica, .. } => replica,
            Self::Other { .. } => 0,
        }
    }
}

/// Returns the name of a target's Deployment and of its ScaledObject.
pub(crate) fn target_name(target: usize) -> String {
    format!("web-{target}")
}

/// Returns the target with this name.
pub(crate) fn target_of(name: &str) -> Option<usize> {
    name.strip_prefix("web-")?.parse().ok()
}

/// Returns the namespace of a target.
pub(crate) fn namespace(target: usize) -> String {
    format!("team-{}", target / TARGETS_PER_NAMESPACE)
}

/// Whether a target is scaled by its accept queue, and not by CPU.
pub(crate) fn has_queue(target: usize) -> bool {
    target % 2 == 1
}

/// The state that changes, by target.
pub(crate) struct Cluster {
    pub(crate) nodes: usize,
    /// Number of nodes with an agent. The nodes after them run only replicas, whose targets follow a schedule.
    pub(crate) agents: usize,
    /// Returns the trigger of a target, if all have polled triggers instead. Then there are no other pods than theirs.
    pub(crate) polled_trigger: Option<fn(usize) -> Value>,
    /// Whether some targets have a `pod-metric` trigger.
    pub(crate) has_pod_metrics: bool,
    /// Whether the targets have VerticalPodAutoscalers instead of ScaledObjects. Then there are no other pods than theirs,
    /// and all run on the nodes with an agent.
    pub(crate) has_vpas: bool,
    replicas: Vec<AtomicUsize>,
    /// Whether the status has the condition `DataMissing`.
    lacks_data: Vec<AtomicBool>,
    /// Connections in the accept queue of the first replica.
    connections: Vec<AtomicU64>,
    /// When the queues were filled whose targets have not been scaled yet, as CLOCK_MONOTONIC in nanoseconds.
    filled: Mutex<HashMap<usize, u64>>,
    /// Times from a full queue to the arrival of the PATCH, milliseconds.
    latencies: Mutex<Vec<f64>>,
    /// Nodes whose agents have received directives for all replicas.
    pub(crate) ready_nodes: AtomicUsize,
    /// Streams that have ended.
    pub(crate) lost_streams: AtomicUsize,
}

// Each change under these locks is a single insertion or removal, so the data is consistent after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Cluster {
    pub(crate) fn new(nodes: usize) -> Self {
        let targets = nodes * TARGETS_PER_NODE;
        Self {
            nodes,
            agents: nodes,
            polled_trigger: None,
            has_pod_metrics: false,
            has_vpas: false,
            lacks_data: (0..targets).map(|_| false.into()).collect(),
            replicas: (0..targets).map(|_| MIN_REPLICAS.into()).collect(),
            connections: (0..targets).map(|_| 0.into()).collect(),
            filled: Mutex::default(),
            latencies: Mutex::default(),
            ready_nodes: 0.into(),
            lost_streams: 0.into(),
        }
    }

    pub(crate) fn with_vpas(nodes: usize, agents: usize, replicas: usize) -> Self {
        let mut cluster = Self {
            agents,
            has_vpas: true,
            ..Self::new(nodes)
        };
        cluster.replicas.fill_with(|| replicas.into());
        cluster
    }

    /// Returns the pods of all targets.
    pub(crate) fn all_replicas(&self) -> impl Iterator<Item = Pod> {
        (0..self.targets()).flat_map(|target| {
            (0..self.replicas(target)).map(move |replica| Pod::Replica { target, replica })
        })
    }

    pub(crate) fn targets(&self) -> usize {
        self.replicas.len()
    }

    /// Whether all nodes on which a target may run have an agent.
    pub(crate) fn has_agents(&self, target: usize) -> bool {
        (0..MAX_REPLICAS)
            .all(|replica| Pod::Replica { target, replica }.node(self.nodes) < self.agents)
    }

    pub(crate) fn has_pod_metric(&self, target: usize) -> bool {
        self.has_pod_metrics && target.is_multiple_of(TARGETS_PER_POD_METRIC)
    }

    pub(crate) fn lacks_data(&self, target: usize) -> bool {
        let known = self.lacks_data.get(target);
        known.is_some_and(|known| known.load(Ordering::Acquire))
    }

    pub(crate) fn set_lacks_data(&self, target: usize, lacks_data: bool) {
        if let Some(known) = self.lacks_data.get(target) {
            known.store(lacks_data, Ordering::Release);
        }
    }

    /// Returns the pods that may run on a node: those that always exist, and those that exist while a queue is full.
    pub(crate) fn pods_of(&self, node: usize) -> impl Iterator<Item = Pod> + use<> {
        let nodes = self.nodes;
        let replicas = (0..MAX_REPLICAS).flat_map(move |replica| {
            let first_node = (node + nodes - replica * NODE_DISTANCE % nodes) % nodes;
            let first = first_node * TARGETS_PER_NODE;
            (first..first + TARGETS_PER_NODE).map(move |target| Pod::Replica { target, replica })
        });
        let others = PODS_PER_NODE - TARGETS_PER_NODE * MIN_REPLICAS;
        replicas.chain((0..others).map(move |index| Pod::Other { node, index }))
    }

    pub(crate) fn exists(&self, pod: Pod) -> bool {
        match pod {
            Pod::Replica { target, replica } => replica < self.replicas(target),
            Pod::Other { node, .. } => self.polled_trigger.is_none() && node < self.agents,
        }
    }

    pub(crate) fn replicas(&self, target: usize) -> usize {
        let replicas = self.replicas.get(target);
        replicas.map_or(0, |replicas| replicas.load(Ordering::Acquire))
    }

    /// Sets the replicas of a target, and records how long it had waited for more of them.
    pub(crate) fn scale(&self, target: usize, replicas: usize) {
        if let Some(known) = self.replicas.get(target) {
            known.store(replicas, Ordering::Release);
        }
        if replicas > MIN_REPLICAS
            && let Some(filled) = lock(&self.filled).remove(&target)
        {
            let latency = monotonic().saturating_sub(filled) as f64 / 1e6;
            lock(&self.latencies).push(latency);
        }
    }

    /// Returns the number of waiting connections of a pod.
    pub(crate) fn connections(&self, pod: Pod) -> u64 {
        match pod {
            Pod::Replica { target, replica: 0 } => {
                let connections = self.connections.get(target);
                connections.map_or(0, |connections| connections.load(Ordering::Acquire))
            }
            _ => 0,
        }
    }

    /// Fills the queue of a target, so that it needs [`MAX_REPLICAS`].
    pub(crate) fn fill_queue(&self, target: usize) {
        lock(&self.filled).insert(target, monotonic());
        self.set_connections(target, FULL_QUEUE);
    }

    /// Empties the queue of a target.
    pub(crate) fn empty_queue(&self, target: usize) {
        self.set_connections(target, 0);
    }

    fn set_connections(&self, target: usize, connections: u64) {
        if let Some(known) = self.connections.get(target) {
            known.store(connections, Ordering::Release);
        }
    }

    /// Returns the latencies since the last call, and the number of targets that still wait for replicas.
    pub(crate) fn take_latencies(&self) -> (Vec<f64>, usize) {
        let latencies = std::mem::take(&mut *lock(&self.latencies));
        (latencies, lock(&self.filled).len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_has_the_same_number_of_pods_and_no_pod_runs_twice() {
        let cluster = Cluster::new(20);
        let mut uids = std::collections::HashSet::new();
        for node in 0..cluster.nodes {
            let existing = cluster.pods_of(node).filter(|pod| cluster.exists(*pod));
            assert_eq!(existing.count(), PODS_PER_NODE);
            for pod in cluster.pods_of(node) {
                assert_eq!(pod.node(cluster.nodes), node);
                assert!(uids.insert(pod.uid()), "{pod:?}");
            }
        }
    }
}

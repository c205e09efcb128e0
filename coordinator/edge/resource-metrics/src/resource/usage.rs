//! Reads the usage of pods and nodes from the signals that agents report anyway.

use std::sync::Arc;

use neap_cluster::{ClusterCache, ContainerRole, Labels, PodInfo, Readiness, Selector};
use neap_kube_access::NodeLabels;
use neap_signals::{NodeView, SeriesKey, Signal, SignalStore, Subject};
use neap_triggers::RESOURCE_WINDOW;
use neap_units::NodeName;
use neap_units::clock::Clock;
use tokio::sync::watch;

use super::metrics::{Metrics, Sample};
use super::query::{Query, Resource};

/// The objects and their signals.
#[derive(Clone)]
pub struct Usage {
    /// The pods.
    pub cache: Arc<ClusterCache>,
    /// The nodes.
    pub nodes: watch::Receiver<NodeLabels>,
    /// Their signals.
    pub store: Arc<SignalStore>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

/// Objects sorted by namespace and name. Each is measured when it is needed.
pub(crate) type Selected = Box<dyn Iterator<Item = Metrics> + Send>;

impl Usage {
    /// Returns the objects that a query asks for. Those whose usage is unknown are left out.
    pub(crate) fn select(self, query: &Query, selector: &Selector) -> Selected {
        match query.resource {
            Resource::Nodes => Box::new(
                self.nodes(query, selector)
                    .into_iter()
                    .filter_map(move |(name, labels)| self.measure_node(&name, labels)),
            ),
            Resource::Pods => Box::new(
                self.pods(query, selector)
                    .into_iter()
                    .filter_map(move |pod| self.measure_pod(&pod)),
            ),
        }
    }

    fn nodes(&self, query: &Query, selector: &Selector) -> NodeLabels {
        let mut nodes = self.nodes.borrow().clone();
        nodes.retain(|name, labels| query.matches("", name.as_str()) && selector.matches(labels));
        nodes
    }

    fn pods(&self, query: &Query, selector: &Selector) -> Vec<Arc<PodInfo>> {
        let mut pods = match &query.namespace {
            Some(namespace) => self.cache.pods_matching(namespace, selector),
            None => self.cache.pods(),
        };
        pods.retain(|pod| {
            query.matches(&pod.namespace, &pod.name) && selector.matches(&pod.labels)
        });
        pods.sort_unstable_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
        pods
    }

    fn measure_node(&self, name: &NodeName, labels: Labels) -> Option<Metrics> {
        let keys = [Signal::NodeCpuUsage, Signal::NodeMemoryWorkingSet].map(|signal| SeriesKey {
            subject: Subject::Node(name.clone()),
            signal,
        });
        Some(Metrics {
            namespace: None,
            name: name.to_string(),
            labels,
            total: self
                .store
                .read(name, self.clock.boottime(), |view| self.sample(view, &keys))??,
            containers: Vec::new(),
        })
    }

    /// As in metrics-server, each running container needs a value. Otherwise an HPA would count it as idle.
    fn measure_pod(&self, pod: &PodInfo) -> Option<Metrics> {
        let containers = self
            .store
            .read(pod.node.as_ref()?, self.clock.boottime(), |view| {
                let mut samples = Vec::new();
                for container in &pod.started_containers {
                    let keys = [Signal::CpuUsage, Signal::MemoryWorkingSet]
                        .map(|signal| SeriesKey::container(&pod.cgroup_uid, &container.id, signal));
                    let is_running = must_run(pod, &container.name)
                        || keys.iter().any(|key| view.last(key).is_some());
                    if is_running {
                        samples.push((container.name.clone(), self.sample(view, &keys)?));
                    }
                }
                Some(samples)
            })??;
        Some(Metrics {
            namespace: Some(pod.namespace.clone()),
            name: pod.name.to_string(),
            labels: pod.labels.clone(),
            total: containers
                .iter()
                .map(|(_, sample)| *sample)
                .reduce(Sample::sum)?,
            containers,
        })
    }

    fn sample(&self, view: &NodeView<'_>, [cpu, memory]: &[SeriesKey; 2]) -> Option<Sample> {
        let cpu = view.window(cpu, RESOURCE_WINDOW)?;
        Some(Sample {
            // The reading is in microseconds per second.
            nanocores: (cpu.value * 1e3).round() as u64,
            memory: view.last(memory)?,
            at: self
                .clock
                .wall()
                .checked_sub(self.clock.boottime().since(cpu.at))
                .ok()?,
        })
    }
}

/// Returns whether the pod's status shows that a container runs, even if its agent reports nothing about it.
fn must_run(pod: &PodInfo, name: &str) -> bool {
    pod.ready == Readiness::True
        && pod.spec.containers.iter().any(|container| {
            *container.name == *name
                && matches!(container.role, ContainerRole::App | ContainerRole::Sidecar)
        })
}

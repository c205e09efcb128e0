//! Chooses the interceptors that an EndpointSlice lists, and their port.
//!
//! A slice has one port for all its endpoints, and both change in one write. So no request is lost as long as each pod listens
//! on the port of the slice that lists it.

use std::sync::Arc;

use neap_api::http::NamespacePorts;
use neap_cluster::{PodInfo, Readiness};
use neap_kube_access::{BypassSlice, EndpointState};
use neap_signals::requests::OpenPorts;

/// The ports at which the interceptors serve the routes of all namespaces.
const SHARED_PORT: u16 = 8080;
pub(crate) const SHARED_TLS_PORT: u16 = 8443;

/// The interceptors at one moment.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Interceptors {
    pub(crate) pods: Vec<Arc<PodInfo>>,
    /// `None` while all Services use the shared ports.
    ports: Option<Arc<NamespacePorts>>,
    /// What they have reported. Only a leader receives that. Other replicas rely on readiness: ports arrive with the routes.
    open: Option<OpenPorts>,
}

/// Where a Service sends its requests for the interceptors.
#[derive(Debug, Clone)]
pub(crate) struct Entrance {
    /// The port without TLS.
    pub(crate) port: u16,
    pub(crate) pods: Vec<Arc<PodInfo>>,
}

impl Default for Entrance {
    fn default() -> Self {
        Self {
            port: SHARED_PORT,
            pods: Vec::new(),
        }
    }
}

impl Entrance {
    pub(crate) fn tls_port(&self) -> u16 {
        match self.port {
            SHARED_PORT => SHARED_TLS_PORT,
            port => port + 1,
        }
    }
}

/// Whether a port in a slice is one of the interceptors' ports for TLS.
pub(crate) fn is_tls_port(port: u16) -> bool {
    port == SHARED_TLS_PORT || NamespacePorts::pair_of(port).is_some_and(|plain| plain != port)
}

/// Whether the endpoints of the slice of a route are pods of the workload. Interceptors are never ready beside those.
pub(crate) fn lists_pods(slice: &BypassSlice) -> bool {
    let mut endpoints = slice.endpoints.iter();
    slice.leads_to_pods && endpoints.any(|endpoint| endpoint.state == EndpointState::Ready)
}

/// Returns the port of a namespace that a slice names.
pub(crate) fn named_port(slice: &BypassSlice) -> Option<u16> {
    let (_, port) = slice.ports.first().filter(|_| !lists_pods(slice))?;
    NamespacePorts::pair_of(*port)
}

fn is_ready(pod: &PodInfo) -> bool {
    pod.ready == Readiness::True
}

impl Interceptors {
    /// `ports` is `None` if namespaces get none.
    pub(crate) fn new(
        mut pods: Vec<Arc<PodInfo>>,
        ports: Option<Arc<NamespacePorts>>,
        open: Option<OpenPorts>,
    ) -> Self {
        pods.retain(|pod| !pod.phase.is_terminated());
        // A rollback creates pods that have only the shared ports. The slices return to those before such a pod is ready, because
        // a coordinator of its release may then add it without changing the port.
        let mut in_use = pods.iter().filter(|pod| !pod.deleting || is_ready(pod));
        let all_have_ports = in_use.all(|pod| pod.labels.get(NamespacePorts::POD_LABEL).is_some());
        Self {
            ports: ports.filter(|_| all_have_ports),
            pods,
            open,
        }
    }

    pub(crate) fn have_ports_for_namespaces(&self) -> bool {
        self.ports.is_some()
    }

    pub(crate) fn has_ready_pod(&self) -> bool {
        self.pods.iter().any(|pod| is_ready(pod) && !pod.deleting)
    }

    /// Whether a Service with this entrance reaches no interceptor, or other namespaces, for lack of a port.
    pub(crate) fn lack_port_for(&self, entrance: &Entrance) -> bool {
        self.have_ports_for_namespaces()
            && self.has_ready_pod()
            && (entrance.port == SHARED_PORT || entrance.pods.is_empty())
    }

    /// Returns the entrance for a slice of `namespace`, which the watch has `shown` like this.
    pub(crate) fn entrance(&self, namespace: &str, shown: Option<&BypassSlice>) -> Entrance {
        let all_at = |port| Entrance {
            port,
            pods: self.pods.clone(),
        };
        let Some(ports) = &self.ports else {
            return all_at(SHARED_PORT);
        };
        let shown = shown.filter(|slice| !slice.endpoints.is_empty() && !lists_pods(slice));
        let assigned = ports.of(namespace);
        let current = shown.map(|slice| named_port(slice).unwrap_or(SHARED_PORT));
        let current = current.filter(|&port| match port {
            SHARED_PORT => assigned.is_some() || !ports.is_used_up,
            _ => assigned == Some(port) || ports.ports.values().all(|taken| *taken != port),
        });
        let all_listen = |port| {
            let mut ready = self.pods.iter().filter(|pod| is_ready(pod));
            self.open.is_some() && ready.all(|pod| self.listens(pod, port, namespace))
        };
        let port = assigned.filter(|&port| current.is_none() || all_listen(port));
        let port = match port.or(current) {
            None => return Entrance::default(),
            Some(SHARED_PORT) => return all_at(SHARED_PORT),
            Some(port) => port,
        };
        // A new leader has no reports yet, and keeps the pods that its predecessor has listed.
        let listed = shown.filter(|_| current == Some(port));
        let is_listed = |pod: &PodInfo| {
            let mut endpoints = listed.into_iter().flat_map(|slice| &slice.endpoints);
            endpoints.any(|endpoint| pod.ips.contains(&endpoint.address))
        };
        let mut entrance = all_at(port);
        (entrance.pods).retain(|pod| is_listed(pod) || self.listens(pod, port, namespace));
        let has_ready_pod = entrance
            .pods
            .iter()
            .any(|pod| is_ready(pod) && !pod.deleting);
        if listed.is_some() && !has_ready_pod {
            // Interceptors that reach only a follower are better than none.
            return all_at(port);
        }
        entrance
    }

    fn listens(&self, pod: &PodInfo, port: u16, namespace: &str) -> bool {
        self.open.as_ref().is_none_or(|open| {
            let reported = open.get(&pod.uid).and_then(|all| all.get(&port.into()));
            reported.is_some_and(|reported| reported == namespace)
        })
    }
}

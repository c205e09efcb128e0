//! Watches the EndpointSlices that Neap has written for the Services of routes.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::join_all;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use kube::ResourceExt;
use neap_units::{NodeName, ObjectKey, PodUid};
use tokio::sync::watch;

use crate::{ObjectWatcher, WatchHandler, includes_namespace};

/// Where an EndpointSlice leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BypassSlice {
    /// Name of its Service.
    pub service: String,
    /// Whether requests go to the pods of the workload, and not to the interceptors.
    pub leads_to_pods: bool,
    /// The name of each port of the Service, and its number at the endpoints.
    pub ports: Vec<(String, u16)>,
    /// Sorted by address.
    pub endpoints: Vec<SliceEndpoint>,
}

/// One pod in an EndpointSlice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SliceEndpoint {
    /// Address.
    pub address: IpAddr,
    /// Its conditions.
    pub state: EndpointState,
    /// `nodeName`.
    pub node: Option<NodeName>,
    /// `targetRef`.
    pub pod: Option<(ObjectKey, PodUid)>,
}

/// Whether an endpoint gets new connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndpointState {
    /// It does.
    Ready,
    /// Serving and terminating. kube-proxy uses it while no other is ready.
    Fallback,
    /// It only keeps its open connections.
    Draining,
}

/// The EndpointSlices of Neap.
#[derive(Debug, Default)]
pub struct BypassSlices {
    /// By their names.
    pub by_name: BTreeMap<ObjectKey, Arc<BypassSlice>>,
    /// The `resourceVersion` of each.
    pub versions: HashMap<ObjectKey, String>,
    /// The namespaces of the watches that have received a list. `None` means all.
    listed: HashSet<Option<Arc<str>>>,
}

impl BypassSlices {
    /// Returns whether the slices of a namespace are known. The right to watch them may be missing.
    pub fn are_known(&self, namespace: &Arc<str>) -> bool {
        self.listed.contains(&None) || self.listed.contains(&Some(namespace.clone()))
    }
}

impl ObjectWatcher {
    /// Watches only the EndpointSlices that have Neap's label.
    pub async fn watch_bypass_slices(self, slices: watch::Sender<BypassSlices>) {
        let apis = self.scope.apis::<EndpointSlice>(&self.client).into_iter();
        let watches = apis.map(|(namespace, api)| {
            let watch = self.watch_of(api, "endpointslices", namespace.clone());
            let slices = slices.clone();
            self.run(watch, Handler { namespace, slices })
        });
        join_all(watches).await;
    }
}

/// Handles the watch of one namespace, or of all.
struct Handler {
    namespace: Option<Arc<str>>,
    slices: watch::Sender<BypassSlices>,
}

impl WatchHandler for Handler {
    type Object = EndpointSlice;
    type Key = ObjectKey;

    const LABEL_SELECTOR: Option<&'static str> =
        Some("endpointslice.kubernetes.io/managed-by=neap.dev");

    fn apply(&mut self, slice: EndpointSlice) -> Option<ObjectKey> {
        let key = ObjectKey::new(slice.namespace()?, slice.name_any());
        self.slices.send_modify(|all| {
            all.by_name.insert(key.clone(), Arc::new(convert(&slice)));
            let version = slice.resource_version();
            all.versions
                .extend(version.map(|version| (key.clone(), version)));
        });
        Some(key)
    }

    fn remove(&mut self, slice: EndpointSlice) {
        let key = ObjectKey::new(slice.namespace().unwrap_or_default(), slice.name_any());
        self.slices.send_modify(|all| {
            all.by_name.remove(&key);
            all.versions.remove(&key);
        });
    }

    fn list_completed(&mut self, listed: &HashSet<ObjectKey>) {
        let is_kept = |key: &ObjectKey| {
            listed.contains(key) || !includes_namespace(self.namespace.as_deref(), &key.namespace)
        };
        self.slices.send_modify(|all| {
            all.by_name.retain(|key, _| is_kept(key));
            all.versions.retain(|key, _| is_kept(key));
            all.listed.insert(self.namespace.clone());
        });
    }
}

fn convert(slice: &EndpointSlice) -> BypassSlice {
    let label = |name: &str| slice.labels().get(name).cloned().unwrap_or_default();
    let ports = slice.ports.iter().flatten().filter_map(|port| {
        let number = u16::try_from(port.port?).ok()?;
        Some((port.name.clone().unwrap_or_default(), number))
    });
    let endpoints = slice.endpoints.iter().flatten();
    let mut endpoints: Vec<_> = endpoints.filter_map(convert_endpoint).collect();
    endpoints.sort_by_key(|endpoint| endpoint.address);
    BypassSlice {
        service: label("kubernetes.io/service-name"),
        leads_to_pods: label("neap.dev/path") != "interceptors",
        ports: ports.collect(),
        endpoints,
    }
}

fn convert_endpoint(endpoint: &Endpoint) -> Option<SliceEndpoint> {
    let conditions = endpoint.conditions.clone().unwrap_or_default();
    let state = if conditions.ready != Some(false) {
        EndpointState::Ready
    } else if conditions.serving != Some(false) && conditions.terminating == Some(true) {
        EndpointState::Fallback
    } else {
        EndpointState::Draining
    };
    let node = endpoint.node_name.as_deref();
    Some(SliceEndpoint {
        address: endpoint.addresses.first()?.parse().ok()?,
        state,
        node: node.and_then(|node| NodeName::new(node).ok()),
        pod: endpoint.target_ref.as_ref().and_then(|pod| {
            let key = ObjectKey::new(pod.namespace.as_deref()?, pod.name.as_deref()?);
            Some((key, PodUid::new(pod.uid.as_deref()?).ok()?))
        }),
    })
}

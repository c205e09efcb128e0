//! Contents of EndpointSlices.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{ApiError, Endpoint, IpFamily, PodInfo};
use neap_control::{AnyReplica, ApiClient, Permit};
use neap_kube_access::{BypassSlice, EndpointState, SliceEndpoint};
use neap_units::{ObjectKey, PodUid};
use serde_json::{Value, json};

use crate::backend::Backend;
use crate::bypass::Bypass;
use crate::interceptors::Entrance;
use crate::names;

/// Time after which a write is repeated if it has failed, or the watch shows something else.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(2);

fn url_path(key: &ObjectKey) -> String {
    let (namespace, name) = (&key.namespace, &key.name);
    format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices/{name}")
}

/// An EndpointSlice to write.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Slice {
    pub(crate) name: ObjectKey,
    pub(crate) content: BypassSlice,
    pub(crate) is_ipv6: bool,
    /// Name and UID of the pod that owns it.
    pub(crate) owner: Option<(Box<str>, PodUid)>,
}

impl Slice {
    /// Returns the slice of a route while `backend` gets its requests, or why there is none.
    ///
    /// It has no owner. If it went with its route, nothing would show that clients still use the Service.
    pub(crate) fn of_route(bypass: &Bypass, backend: Backend) -> Result<Self, String> {
        // With a selector, Kubernetes adds the pods that replace those of today.
        let is_empty = backend == Backend::Pods && bypass.has_selector();
        let Entrance { port, pods } = &bypass.entrance;
        let interceptors = if is_empty { &[] } else { &pods[..] };
        let name = names::slice_of(&bypass.name);
        let mut slice = Self::new(bypass, name, interceptors, *port)?;
        if backend == Backend::Pods {
            slice.content.leads_to_pods = true;
            for endpoint in &mut slice.content.endpoints {
                endpoint.state = EndpointState::Fallback;
            }
        }
        Ok(slice)
    }

    /// Returns the slice of a route that leads to `pods` itself, or why there is none. Only a coordinator removes these addresses.
    pub(crate) fn of_route_with_pods(bypass: &Bypass, pods: &[&Endpoint]) -> Result<Self, String> {
        // A named port may differ between pods, and a slice has one number.
        let port = pods.first().map_or(0, |first| first.address.port());
        let pods = pods.iter().filter(|pod| pod.address.port() == port);
        let pods: Vec<_> = pods.map(|pod| pod.pod.clone()).collect();
        let mut slice = Self::new(bypass, names::slice_of(&bypass.name), &pods, port)?;
        slice.content.leads_to_pods = true;
        Ok(slice)
    }

    /// Returns the slice of a pod, or why there is none. The garbage collector deletes it with the pod.
    pub(crate) fn of_pod(bypass: &Bypass, endpoint: &Endpoint) -> Result<Self, String> {
        let (pod, port) = (&endpoint.pod, endpoint.address.port());
        let name = names::slice_of_pod(&bypass.name, pod.uid.as_str());
        let mut slice = Self::new(bypass, name, std::slice::from_ref(pod), port)?;
        slice.content.leads_to_pods = true;
        slice.owner = Some((pod.name.clone(), pod.uid.clone()));
        Ok(slice)
    }

    fn new(
        bypass: &Bypass,
        name: ObjectKey,
        pods: &[Arc<PodInfo>],
        port: u16,
    ) -> Result<Self, String> {
        let service_name = names::service_of(&bypass.name).name;
        let no_service = || format!("a bypass needs the Service {service_name:?}, with one port");
        let service = bypass.service.as_ref().ok_or_else(no_service)?;
        let port_name = match (&*service.ports, &bypass.slice) {
            ([port], _) => port.name.as_deref().unwrap_or_default(),
            // Clients still use the port that it had first.
            (_, Some(slice)) => slice.ports.first().map_or("", |(name, _)| name.as_str()),
            (_, None) => return Err(no_service()),
        };
        let mut endpoints: Vec<_> = pods
            .iter()
            .filter_map(|pod| {
                Some(ready_endpoint(
                    pod,
                    service.address_of(pod)?,
                    bypass.has_target_ref,
                ))
            })
            .collect();
        if endpoints.is_empty() && !pods.is_empty() {
            return Err(format!(
                "ipFamilies of Service {service_name:?}: the pods have no address of its first family; use a family that they have"
            ));
        }
        endpoints.sort_by_key(|endpoint| endpoint.address);
        // Without a number, the port would stand for all ports.
        let port = if endpoints.is_empty() { 80 } else { port };
        Ok(Self {
            name,
            is_ipv6: endpoints
                .first()
                .map_or(service.family == Some(IpFamily::V6), |first| {
                    first.address.is_ipv6()
                }),
            content: BypassSlice {
                service: service_name.to_string(),
                leads_to_pods: false,
                ports: vec![(port_name.to_owned(), port)],
                endpoints,
            },
            owner: None,
        })
    }

    pub(crate) fn backend(&self) -> Backend {
        if self.content.leads_to_pods {
            Backend::Pods
        } else {
            Backend::Interceptors
        }
    }

    /// Whether the watch shows this slice of a pod.
    pub(crate) fn is_shown(&self, bypass: &Bypass) -> bool {
        let shown = bypass.pod_slices.get(&self.name);
        shown.is_some_and(|shown| **shown == self.content)
    }

    pub(crate) async fn apply(&self, api: &ApiClient) -> Result<(), ApiError> {
        let path = url_path(&self.name);
        api.apply(&path, self.manifest()).await.map(drop)
    }

    /// Fails unless the slice exists and has this `resourceVersion`.
    pub(crate) async fn update(
        &self,
        api: &ApiClient<AnyReplica>,
        version: &str,
    ) -> Result<(), ApiError> {
        let mut patch = self.manifest();
        patch["metadata"]["resourceVersion"] = json!(version);
        api.patch(&url_path(&self.name), patch).await.map(drop)
    }

    fn manifest(&self) -> Value {
        let BypassSlice {
            service,
            leads_to_pods,
            ports,
            endpoints,
        } = &self.content;
        let mut metadata = json!({
            "name": &*self.name.name,
            "labels": {
                "kubernetes.io/service-name": service,
                "endpointslice.kubernetes.io/managed-by": "neap.dev",
                "neap.dev/path": if *leads_to_pods { "pods" } else { "interceptors" },
            },
            "ownerReferences": [],
        });
        if let Some((name, uid)) = &self.owner {
            metadata["labels"]["neap.dev/pod"] = json!(uid);
            // Without blockOwnerDeletion, this needs no right for the pod.
            metadata["ownerReferences"] =
                json!([{"apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid}]);
        }
        let ports = ports
            .iter()
            .map(|(name, port)| json!({"name": name, "port": port}));
        json!({
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": metadata,
            "addressType": if self.is_ipv6 { "IPv6" } else { "IPv4" },
            "ports": ports.collect::<Value>(),
            "endpoints": endpoints.iter().map(endpoint_manifest).collect::<Value>(),
        })
    }
}

pub(crate) fn ready_endpoint(
    pod: &PodInfo,
    address: IpAddr,
    has_target_ref: bool,
) -> SliceEndpoint {
    let key = || ObjectKey::new(pod.namespace.clone(), &*pod.name);
    SliceEndpoint {
        address,
        state: EndpointState::Ready,
        node: pod.node.clone(),
        pod: has_target_ref.then(|| (key(), pod.uid.clone())),
    }
}

fn endpoint_manifest(endpoint: &SliceEndpoint) -> Value {
    let mut manifest = json!({
        "addresses": [endpoint.address],
        "conditions": {
            "ready": endpoint.state == EndpointState::Ready,
            "serving": endpoint.state != EndpointState::Draining,
            "terminating": endpoint.state != EndpointState::Ready,
        },
    });
    if let Some(node) = &endpoint.node {
        manifest["nodeName"] = json!(node);
    }
    if let Some((pod, uid)) = &endpoint.pod {
        manifest["targetRef"] =
            json!({"kind": "Pod", "namespace": &*pod.namespace, "name": &*pod.name, "uid": uid});
    }
    manifest
}

/// Deletes an EndpointSlice if it exists.
pub(crate) async fn delete(api: &ApiClient<impl Permit>, name: &ObjectKey) -> Result<(), ApiError> {
    api.delete(&url_path(name)).await
}

#[cfg(test)]
mod tests {
    use neap_cluster::partial::service_info;
    use neap_cluster::testing::pod;

    use super::*;

    fn addresses(family: &str, ips: &[&str]) -> Result<Vec<String>, String> {
        let service =
            json!({"metadata": {}, "spec": {"ports": [{"port": 80}], "ipFamilies": [family]}});
        let ips = ips.iter().map(|ip| ip.parse().unwrap()).collect();
        let pod = pod("shop", "web").with(|pod| pod.ips = ips).done();
        let bypass = Bypass {
            entrance: Entrance {
                pods: vec![pod],
                ..Entrance::default()
            },
            name: ObjectKey::new("shop", "web"),
            entry: None,
            service: Some(service_info(&serde_json::from_value(service).unwrap())),
            slice: None,
            pod_slices: Default::default(),
            are_slices_known: true,
            has_target_ref: false,
        };
        let slice = Slice::of_route(&bypass, Backend::Interceptors)?.content;
        let address = |endpoint: &SliceEndpoint| {
            std::net::SocketAddr::new(endpoint.address, slice.ports[0].1).to_string()
        };
        Ok(slice.endpoints.iter().map(address).collect())
    }

    #[test]
    fn the_addresses_are_of_the_family_of_the_service() {
        let both = ["10.0.0.1", "fd00::1"];
        assert_eq!(addresses("IPv4", &both).unwrap(), ["10.0.0.1:8080"]);
        assert_eq!(addresses("IPv6", &both).unwrap(), ["[fd00::1]:8080"]);
        let error = addresses("IPv6", &["10.0.0.1"]).unwrap_err();
        assert!(
            error.starts_with("ipFamilies of Service \"web-bypass\""),
            "{error}"
        );
    }
}

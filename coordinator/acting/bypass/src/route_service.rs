//! What the EndpointSlices of the Service `NAME-neap` should contain.
//!
//! An Ingress can only name Services of its own namespace, and a selector only pods of it. So the user creates this Service
//! without a selector, and Neap lists the interceptors in `NAME-neap-ipv4` and `NAME-neap-ipv6`.

use std::fmt;
use std::sync::Arc;

use neap_api::http::ROUTE_SERVICE_SUFFIX;
use neap_cluster::{
    ClusterCache, IpFamily, PodInfo, Readiness, ServiceInfo, ServiceName, TargetPort,
};
use neap_control::Key;
use neap_kube_access::{BypassSlice, EndpointState, SliceEndpoint};
use neap_units::ObjectKey;

use crate::bypass::route_named;
use crate::interceptors::{Entrance, SHARED_TLS_PORT, is_tls_port};
use crate::slice::{Slice, ready_endpoint};

/// The API server refuses a slice with more.
const MAX_ENDPOINTS: usize = 1_000;

/// One of the two slices that the Service of a route can have.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct SliceId {
    pub(crate) route: ObjectKey,
    pub(crate) is_ipv6: bool,
}

impl SliceId {
    pub(crate) fn parse(slice: &ObjectKey) -> Option<Self> {
        let (service, family) = slice.name.rsplit_once('-')?;
        let route = service.strip_suffix(ROUTE_SERVICE_SUFFIX)?;
        matches!(family, "ipv4" | "ipv6").then(|| Self {
            route: ObjectKey::new(slice.namespace.clone(), route),
            is_ipv6: family == "ipv6",
        })
    }

    pub(crate) fn name(&self) -> ObjectKey {
        let family = if self.is_ipv6 { "ipv6" } else { "ipv4" };
        let name = format!("{}{ROUTE_SERVICE_SUFFIX}-{family}", self.route.name);
        ObjectKey::new(self.route.namespace.clone(), name)
    }
}

impl fmt::Display for SliceId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name().fmt(formatter)
    }
}

impl Key for SliceId {
    fn namespace(&self) -> &Arc<str> {
        &self.route.namespace
    }
}

pub(crate) fn service_of(route: &ObjectKey) -> ObjectKey {
    let name = format!("{}{ROUTE_SERVICE_SUFFIX}", route.name);
    ObjectKey::new(route.namespace.clone(), name)
}

/// Returns the addresses of the ready and the terminating interceptors, sorted. Some proxies cut the connections to an
/// endpoint that is removed, so a pod stays until it has ended.
fn endpoints_of(interceptors: &[Arc<PodInfo>], has_target_ref: bool) -> Vec<SliceEndpoint> {
    let mut endpoints = Vec::new();
    for pod in interceptors {
        let state = match (pod.ready == Readiness::True, pod.deleting) {
            (true, false) => EndpointState::Ready,
            (true, true) => EndpointState::Fallback,
            (false, true) => EndpointState::Draining,
            (false, false) => continue,
        };
        endpoints.extend(pod.ips.iter().map(|address| SliceEndpoint {
            state,
            ..ready_endpoint(pod, *address, has_target_ref)
        }));
    }
    // A new pod may have the address of one whose end has not been reported yet.
    endpoints.sort_by_key(|endpoint| (endpoint.address, endpoint.state != EndpointState::Ready));
    endpoints.dedup_by_key(|endpoint| endpoint.address);
    endpoints
}

/// Returns the slice as it should be, `None` if it should not exist, or why it is not created.
///
/// An `existing` slice outlives either its route or a new selector, because clients may still use the Service.
pub(crate) fn wanted(
    id: &SliceId,
    existing: Option<&BypassSlice>,
    entrance: &Entrance,
    has_target_ref: bool,
    cache: &ClusterCache,
) -> Result<Option<Slice>, String> {
    let key = service_of(&id.route);
    let has_family = |service: &ServiceInfo| {
        service.is_dual_stack || (service.family == Some(IpFamily::V6)) == id.is_ipv6
    };
    let Some(service) = cache.service(&key).filter(has_family) else {
        return Ok(None);
    };
    let interceptors = endpoints_of(&entrance.pods, has_target_ref);
    let endpoints = of_family(id, &interceptors);
    let refusal = |problem: &str| Err(format!("Service {:?}: {problem}", key.name));
    let has_route = route_named(&id.route, cache).is_some();
    let ports = match existing {
        // It leads to pods, and interceptors would answer 404.
        Some(_) if service.selector.is_some() && !has_route => return Ok(None),
        // Its target ports are now those of the workload.
        Some(existing) if service.selector.is_some() => moved_ports(existing, entrance),
        None if !has_route => return Ok(None),
        None if service.name == ServiceName::Unusable => {
            return refusal("the type ExternalName is not allowed: use ClusterIP");
        }
        // Its clients would dial the `targetPort` themselves, at which the interceptors serve all namespaces.
        None if service.name == ServiceName::Pods => {
            return refusal("clusterIP: None is not allowed: create the Service again without it");
        }
        None if service.selector.is_some() => {
            return refusal("a selector is not allowed: create the Service again without one");
        }
        _ if endpoints.is_empty()
            && !interceptors.is_empty()
            && existing.is_none_or(|slice| slice.endpoints.is_empty()) =>
        {
            return refusal("ipFamilies has a family that the interceptors lack: use theirs");
        }
        _ => ports_of(&service, entrance),
    };
    Ok(Some(Slice {
        name: id.name(),
        content: BypassSlice {
            service: key.name.to_string(),
            leads_to_pods: false,
            ports,
            endpoints,
        },
        is_ipv6: id.is_ipv6,
        owner: None,
    }))
}

/// Returns an `existing` slice with another entrance.
pub(crate) fn with_interceptors(
    id: &SliceId,
    existing: &BypassSlice,
    entrance: &Entrance,
    has_target_ref: bool,
) -> Slice {
    Slice {
        name: id.name(),
        content: BypassSlice {
            ports: moved_ports(existing, entrance),
            endpoints: of_family(id, &endpoints_of(&entrance.pods, has_target_ref)),
            ..existing.clone()
        },
        is_ipv6: id.is_ipv6,
        owner: None,
    }
}

fn of_family(id: &SliceId, interceptors: &[SliceEndpoint]) -> Vec<SliceEndpoint> {
    interceptors
        .iter()
        .filter(|endpoint| endpoint.address.is_ipv6() == id.is_ipv6)
        .take(MAX_ENDPOINTS)
        .cloned()
        .collect()
}

/// No `targetPort` leads to the interceptors' other ports, which show the routes of all namespaces.
fn ports_of(service: &ServiceInfo, entrance: &Entrance) -> Vec<(String, u16)> {
    let ports = service.ports.iter().map(|port| {
        let number = match &port.target {
            TargetPort::Number(SHARED_TLS_PORT) => entrance.tls_port(),
            TargetPort::Name(name) if &**name == "proxy-tls" => entrance.tls_port(),
            _ => entrance.port,
        };
        (port.name.as_deref().unwrap_or_default().to_owned(), number)
    });
    ports.collect()
}

fn moved_ports(existing: &BypassSlice, entrance: &Entrance) -> Vec<(String, u16)> {
    let mut ports = existing.ports.clone();
    for (_, port) in &mut ports {
        *port = if is_tls_port(*port) {
            entrance.tls_port()
        } else {
            entrance.port
        };
    }
    ports
}

//! The objects of one route with a bypass.

use std::collections::BTreeMap;
use std::sync::Arc;

use neap_api::http::{RequestMetric, Route, RouteId, RouteKind};
use neap_cluster::{AppProtocol, ClusterCache, Endpoint, Readiness, RouteEntry, ServiceInfo};
use neap_kube_access::{BypassSlice, BypassSlices};
use neap_units::ObjectKey;

use crate::interceptors::{Entrance, Interceptors};
use crate::names;

/// In the order of their precedence.
const KINDS: [RouteKind; 2] = [RouteKind::InterceptorRoute, RouteKind::HttpScaledObject];

/// What the watches show of one bypass. An InterceptorRoute and an HTTPScaledObject with the same name share it.
#[derive(Debug)]
pub(crate) struct Bypass {
    /// Namespace and name of the route.
    pub(crate) name: ObjectKey,
    /// The route that gets the requests.
    pub(crate) entry: Option<RouteEntry>,
    /// The Service `NAME-bypass`.
    pub(crate) service: Option<ServiceInfo>,
    /// The EndpointSlice of the route.
    pub(crate) slice: Option<Arc<BypassSlice>>,
    /// The ready interceptors that this slice may list.
    pub(crate) entrance: Entrance,
    /// The EndpointSlices of its pods, by their names.
    pub(crate) pod_slices: BTreeMap<ObjectKey, Arc<BypassSlice>>,
    /// Without it, there may be further slices.
    pub(crate) are_slices_known: bool,
    /// Whether its endpoints name their pods.
    pub(crate) has_target_ref: bool,
}

/// Returns the route of either kind that gets the requests.
pub(crate) fn route_named(name: &ObjectKey, cache: &ClusterCache) -> Option<RouteEntry> {
    let entries = KINDS.map(|kind| cache.route(&RouteId::new(kind, name.clone())));
    let entries = entries.into_iter().flatten();
    entries.min_by_key(|entry| entry.route.is_none())
}

impl Bypass {
    pub(crate) fn find(
        name: &ObjectKey,
        cache: &ClusterCache,
        slices: &BypassSlices,
        interceptors: &Interceptors,
        has_target_ref: bool,
    ) -> Self {
        let prefix = names::slice_of_pod(name, "");
        let pod_slices = slices.by_name.range(&prefix..).take_while(|(key, _)| {
            key.namespace == prefix.namespace && key.name.starts_with(&*prefix.name)
        });
        let slice = slices.by_name.get(&names::slice_of(name)).cloned();
        let mut entrance = interceptors.entrance(&name.namespace, slice.as_deref());
        (entrance.pods).retain(|pod| pod.is_active() && pod.ready == Readiness::True);
        Self {
            name: name.clone(),
            entry: route_named(name, cache),
            service: cache.service(&names::service_of(name)),
            slice,
            entrance,
            pod_slices: pod_slices
                .map(|(key, slice)| (key.clone(), slice.clone()))
                .collect(),
            are_slices_known: slices.are_known(&name.namespace),
            has_target_ref,
        }
    }

    fn route(&self) -> Option<&Route> {
        self.entry.as_ref()?.route.as_deref()
    }

    /// Whether the route has the annotation.
    pub(crate) fn is_wanted(&self) -> bool {
        self.route()
            .is_some_and(|route| route.annotations.bypasses_when_warm)
    }

    /// Whether Kubernetes leads the Service to pods, whatever the slice has.
    pub(crate) fn has_selector(&self) -> bool {
        self.service
            .as_ref()
            .is_some_and(|service| service.selector.is_some())
    }

    /// Whether the Service leads only to the pods, and Neap is not asked to change that. An uninstall leaves it so.
    pub(crate) fn is_left_to_pods(&self) -> bool {
        self.has_selector() && self.are_slices_known && self.slice.is_none() && !self.is_wanted()
    }

    /// Whether the slice of the route may leave requests to the pods.
    pub(crate) fn may_lead_to_pods(&self) -> bool {
        self.slice
            .as_ref()
            .map_or(!self.are_slices_known, |slice| slice.leads_to_pods)
    }

    /// Whether requests have to wait for the members of the route's group.
    pub(crate) fn waits_for_group(&self, cache: &ClusterCache) -> bool {
        let ids = KINDS.map(|kind| RouteId::new(kind, self.name.clone()));
        ids.iter().any(|id| cache.holds_requests(id))
    }

    /// Fails if Kubernetes would send requests to the pods before their group is ready.
    pub(crate) fn check_group(&self) -> Result<(), String> {
        let has_group = self
            .route()
            .is_some_and(|route| route.annotations.wake_with.is_some());
        if has_group && self.has_selector() {
            return Err(format!(
                "Service {:?} has a selector, so its requests do not wait for neap.dev/wake-with: create it again without one",
                names::service_of(&self.name).name
            ));
        }
        Ok(())
    }

    /// Returns the pods of the route, and the target value of each or why their connections do not show their load.
    pub(crate) fn pods(&self, cache: &ClusterCache) -> (Vec<Endpoint>, Result<f64, String>) {
        let Some(route) = self.route() else {
            return (Vec::new(), Err("the route is missing or invalid".into()));
        };
        let endpoints = match cache.endpoints(&self.name.namespace, &route.service) {
            Ok(endpoints) => endpoints,
            Err(problem) => return (Vec::new(), Err(problem)),
        };
        let target = match route.metrics[..] {
            _ if endpoints.protocol != AppProtocol::default() => Err(format!(
                "the appProtocol of Service {:?} is not allowed with a bypass: the pods must use HTTP/1.1 without TLS",
                route.service.name
            )),
            [RequestMetric::Concurrency { target }] => Ok(target.into()),
            _ => Err(
                "scalingMetric: requestRate is not allowed with a bypass: use concurrency".into(),
            ),
        };
        (endpoints.pods, target)
    }

    /// Fails if the Service has a selector that would not lead to the port of the route's pods.
    pub(crate) fn check_selector(&self, cache: &ClusterCache) -> Result<(), String> {
        let service = self.service.as_ref().filter(|_| self.has_selector());
        let Some((service, route)) = service.zip(self.route()) else {
            return Ok(());
        };
        let name = route.service.name.as_str();
        let origin = cache.service(&ObjectKey::new(self.name.namespace.clone(), name));
        let is_same = origin.is_some_and(|origin| {
            let has_target = |target| origin.ports.iter().any(|port| port.target == target);
            origin.selector == service.selector
                && service
                    .ports
                    .iter()
                    .all(|port| has_target(port.target.clone()))
        });
        is_same.then_some(()).ok_or_else(|| {
            format!(
                "the selector and the targetPort of Service {:?} must be those of Service {name:?}",
                names::service_of(&self.name).name
            )
        })
    }
}

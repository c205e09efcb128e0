//! Routes of HTTP requests in the cache: HTTPScaledObjects, InterceptorRoutes and the Services that they refer to.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use neap_api::annotations::LatencyAnnotations;
use neap_api::http::{
    BYPASS_SERVICE_SUFFIX, HttpScaledObject, InterceptorRoute, NamespacePorts,
    ROUTE_SERVICE_SUFFIX, RequestMetric, Route, RouteAnnotations, RouteId, RouteKind, RouteService,
};
use neap_units::{ObjectKey, split_service_host};
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::{Notify, watch};

use super::pods::SelectorId;
use super::{ClusterCache, State, unlisted};
use crate::route::Budgets;
use crate::service::{Endpoints, ServiceInfo};
use crate::sorted_set::{SortedSet, remove_from};
use crate::{
    ChangeSet, ObjectKind, PodInfo, RouteEntry, RouteManifest, RouteSize, Selector, Verdict,
};

impl RouteEntry {
    /// Returns the Service that answers, and the fallback.
    fn services(&self, id: &RouteId) -> BTreeSet<ObjectKey> {
        let services = self
            .route
            .iter()
            .flat_map(|route| route.fallback.iter().chain([&route.service]));
        services
            .map(|service| ObjectKey::new(id.object.namespace.clone(), service.name.as_str()))
            .collect()
    }

    /// Returns what the specs of its ScaledObjects are compiled from.
    fn scaling(&self) -> Option<(&[RequestMetric], &RouteAnnotations)> {
        let route = self.route.as_ref()?;
        Some((route.metrics.as_slice(), &route.annotations))
    }
}

#[derive(Debug, Default)]
pub(super) struct Routes {
    entries: HashMap<RouteId, RouteEntry>,
    services: HashMap<ObjectKey, ServiceInfo>,
    /// The routes that refer to each Service, also to one that does not exist.
    by_service: HashMap<ObjectKey, SortedSet<RouteId>>,
    pub(super) budgets: Budgets,
    /// `None` for the default.
    endpoint_budget: Option<usize>,
    /// The kinds of routes whose first list has neither ended nor been refused.
    awaited: BTreeSet<ObjectKind>,
    /// `None` until their ConfigMap has been read.
    ports: watch::Sender<Option<Arc<NamespacePorts>>>,
}

impl Routes {
    pub(super) fn service_of(&self, id: &RouteId) -> Option<&str> {
        Some(&self.entries.get(id)?.route.as_ref()?.service.name)
    }

    pub(super) fn latency_goal(&self, id: &RouteId) -> Option<&LatencyAnnotations> {
        let (_, annotations) = self.entries.get(id)?.scaling()?;
        annotations.latency.as_ref()
    }
}

/// Routes that have changed since the last [`recv`](Self::recv), or whose endpoints have.
///
/// A route is listed once, however often it changes. So the size is bounded by the number of routes.
#[derive(Debug, Default)]
pub struct ChangedRoutes {
    routes: Mutex<HashSet<RouteId>>,
    not_empty: Notify,
}

impl ChangedRoutes {
    pub(super) fn insert(&self, id: RouteId) {
        self.routes.lock().insert(id);
        self.not_empty.notify_one();
    }

    /// Returns the pending changes without waiting. There may be none.
    pub fn take(&self) -> HashSet<RouteId> {
        std::mem::take(&mut *self.routes.lock())
    }

    /// Waits for changes, and returns all that are pending. Only one task may wait at a time.
    pub async fn recv(&self) -> HashSet<RouteId> {
        loop {
            let changed = self.take();
            if !changed.is_empty() {
                return changed;
            }
            // `notify_one` stores a permit, so a change that was added meanwhile ends the wait.
            self.not_empty.notified().await;
        }
    }
}

impl ClusterCache {
    /// The default of [`Self::endpoint_budget`]. It takes about 40 MB in each interceptor.
    pub const DEFAULT_ENDPOINT_BUDGET: usize = 100_000;

    /// Sets [`Self::endpoint_budget`].
    #[must_use]
    pub fn with_endpoint_budget(mut self, budget: usize) -> Self {
        self.state.get_mut().routes.endpoint_budget = Some(budget);
        self
    }

    /// Returns how many addresses of pods the routes of one namespace may have. A pod counts once for each route to it.
    pub fn endpoint_budget(&self) -> usize {
        let budget = self.state.lock().routes.endpoint_budget;
        budget.unwrap_or(Self::DEFAULT_ENDPOINT_BUDGET)
    }

    /// Returns what a route asks of that budget: the number of pods of its Service and of its fallback.
    pub fn endpoint_demand(&self, namespace: &str, route: &Route) -> usize {
        let services = route.fallback.iter().chain([&route.service]);
        let pods = services.map(|service| self.pods_of_service(namespace, service));
        pods.map(|pods| pods.iter().filter(|pod| pod.is_active()).count())
            .sum()
    }

    /// Sets what the routes of one namespace may use. The cache must have no routes yet.
    #[must_use]
    pub fn with_route_budget(mut self, budget: RouteSize) -> Self {
        self.state.get_mut().routes.budgets = Budgets::new(budget);
        self
    }

    /// Returns what the routes of one namespace may use, and what those of each namespace do use.
    pub fn route_budgets(&self) -> (RouteSize, Vec<(Arc<str>, RouteSize)>) {
        let state = self.state.lock();
        let budgets = &state.routes.budgets;
        let used = budgets.used().map(|(name, used)| (name.clone(), used));
        (budgets.budget(), used.collect())
    }

    /// Returns whether an object would fit into the budget. `old` is its stored version, unless it is being created.
    pub fn review_route(
        &self,
        id: &RouteId,
        old: Option<&RouteEntry>,
        new: &RouteEntry,
    ) -> Verdict {
        let state = self.state.lock();
        let cached = state.routes.entries.get(id);
        let [own, old] = [cached, old].map(|entry| entry.map(RouteEntry::size).unwrap_or_default());
        let budgets = &state.routes.budgets;
        budgets.review(&id.object.namespace, own, old, new.size())
    }

    /// Returns whether a missing route may only be missing because the first list has not ended. When it ends, all
    /// ScaledObjects with a route get [`ChangeSet::ROUTE`].
    pub fn is_listing_routes(&self) -> bool {
        !self.state.lock().routes.awaited.is_empty()
    }

    /// Returns the route `id`.
    pub fn route(&self, id: &RouteId) -> Option<RouteEntry> {
        self.state.lock().routes.entries.get(id).cloned()
    }

    /// Returns all routes, in no particular order.
    pub fn routes(&self) -> Vec<(RouteId, RouteEntry)> {
        let state = self.state.lock();
        let entries = state.routes.entries.iter();
        entries
            .map(|(id, entry)| (id.clone(), entry.clone()))
            .collect()
    }

    /// Returns the endpoints of a Service that a route refers to.
    ///
    /// # Errors
    /// Why there cannot be any, for users.
    pub fn endpoints(&self, namespace: &str, service: &RouteService) -> Result<Endpoints, String> {
        let pods = self.pods_of_service(namespace, service);
        let key = ObjectKey::new(namespace, service.name.as_str());
        let result = match self.state.lock().routes.services.get(&key) {
            Some(info) => info.endpoints(&service.port, &pods),
            None => Err("does not exist".to_owned()),
        };
        // Interceptors keep the text, and a route may have names of any length.
        result.map_err(|reason| format!("Service \"{:.253}\" {reason:.128}", service.name))
    }

    /// Returns `NAME.NAMESPACE.svc:PORT` of a Service that a route refers to, if that leads to its pods.
    pub fn service_address(&self, namespace: &Arc<str>, service: &RouteService) -> Option<String> {
        let pods = self.pods_of_service(namespace, service);
        let key = ObjectKey::new(namespace.clone(), service.name.as_str());
        let state = self.state.lock();
        let info = state.routes.services.get(&key)?;
        let port = info.port_of_name(&service.port, &pods)?;
        Some(format!("{}.{namespace}.svc:{port}", service.name))
    }

    /// Returns a Service.
    pub fn service(&self, key: &ObjectKey) -> Option<ServiceInfo> {
        self.state.lock().routes.services.get(key).cloned()
    }

    /// Returns the name of the Service `NAME-neap` of a route if that has a selector, and so leads past the interceptors.
    pub fn route_service_with_selector(&self, id: &RouteId) -> Option<String> {
        let name = format!("{}{ROUTE_SERVICE_SUFFIX}", id.object.name);
        let key = ObjectKey::new(id.object.namespace.clone(), name.as_str());
        let routes = &self.state.lock().routes;
        let has_selector = routes.services.get(&key)?.selector.is_some();
        // The Service to which a route forwards may have any name.
        (has_selector && !routes.by_service.contains_key(&key)).then_some(name)
    }

    /// Returns the ports of the namespaces, or `None` while they are unknown.
    pub fn namespace_ports(&self) -> Option<Arc<NamespacePorts>> {
        self.watch_namespace_ports().borrow().clone()
    }

    /// Returns the same, and its changes.
    pub fn watch_namespace_ports(&self) -> watch::Receiver<Option<Arc<NamespacePorts>>> {
        self.state.lock().routes.ports.subscribe()
    }

    /// Replaces the ports of the namespaces.
    pub fn set_namespace_ports(&self, ports: NamespacePorts) {
        let sender = self.state.lock().routes.ports.clone();
        sender.send_replace(Some(Arc::new(ports)));
        self.notify_route_objects_changed();
    }

    /// Returns the selector of the Service of `namespace` to which an address leads. `host` is its cluster IP, its name in
    /// any form, or the name of one of its pods.
    pub fn selector_at(&self, namespace: &str, host: &str, port: u16) -> Option<Selector> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let host = if host == "localhost" {
            "127.0.0.1"
        } else {
            &host
        };
        let services = &self.state.lock().routes.services;
        let service = if let Ok(address) = host.parse() {
            let mut own = services
                .iter()
                .filter(|(key, _)| *key.namespace == *namespace);
            // The Services of `neap up` share one address.
            let (_, service) = own.find(|(_, service)| {
                service.address == Some(address)
                    && service.ports.iter().any(|one| one.number == port)
            })?;
            service
        } else {
            let name_in = |host| {
                let (name, within, _) = split_service_host(host)?;
                (within == namespace).then_some(name)
            };
            let name = match host.split_once('.') {
                None => host,
                Some((_pod, after_pod)) => name_in(host).or_else(|| name_in(after_pod))?,
            };
            services.get(&ObjectKey::new(namespace, name))?
        };
        service.selector.clone()
    }

    /// Returns the pods of a Service that a route refers to.
    pub fn pods_of_service(&self, namespace: &str, service: &RouteService) -> Arc<[Arc<PodInfo>]> {
        let key = ObjectKey::new(namespace, service.name.as_str());
        self.state.lock().pods.selected(&SelectorId::Service(key))
    }

    /// Returns the routes that have changed. Each route is listed when it is first cached.
    pub fn changed_routes(&self) -> &ChangedRoutes {
        &self.changed_routes
    }

    /// Returns a receiver whose value changes whenever an HTTPScaledObject, an InterceptorRoute, its Service, a
    /// ScaledObject or the port of a namespace was added, changed or removed.
    pub fn watch_route_objects(&self) -> watch::Receiver<u64> {
        self.route_objects_version.subscribe()
    }

    pub(super) fn notify_route_objects_changed(&self) {
        self.route_objects_version
            .send_modify(|version| *version = version.wrapping_add(1));
    }

    /// Adds or replaces an HTTPScaledObject.
    pub fn apply_http_scaled_object(&self, object: HttpScaledObject) {
        let manifest = RouteManifest {
            metadata: object.metadata,
            spec: json!(object.spec),
            status: json!(object.status),
        };
        self.apply_route(RouteKind::HttpScaledObject, manifest);
    }

    /// Adds or replaces an InterceptorRoute.
    pub fn apply_interceptor_route(&self, object: InterceptorRoute) {
        let manifest = RouteManifest {
            metadata: object.metadata,
            spec: json!(object.spec),
            status: json!(object.status),
        };
        self.apply_route(RouteKind::InterceptorRoute, manifest);
    }

    /// Adds or replaces a route, even if its object cannot be decoded.
    pub fn apply_route(&self, kind: RouteKind, manifest: RouteManifest) {
        if let Some(id) = manifest.id(kind) {
            self.set_route(&id, Some(RouteEntry::new(kind, manifest)));
        }
    }

    /// Removes a route.
    pub fn remove_route(&self, id: &RouteId) {
        self.set_route(id, None);
    }

    /// Removes the routes of `kind` that are not in `listed`. Applies to the namespaces that `in_scope` accepts.
    pub fn retain_routes(
        &self,
        kind: RouteKind,
        listed: &HashSet<ObjectKey>,
        in_scope: &dyn Fn(&str) -> bool,
    ) {
        let is_removed = |id: &&RouteId| {
            id.kind == kind && in_scope(&id.object.namespace) && !listed.contains(&id.object)
        };
        let removed: Vec<RouteId> = {
            let state = self.state.lock();
            let ids = state.routes.entries.keys();
            ids.filter(is_removed).cloned().collect()
        };
        for id in removed {
            self.remove_route(&id);
        }
    }

    fn set_route(&self, id: &RouteId, entry: Option<RouteEntry>) {
        let mut state = self.state.lock();
        let former = state.routes.entries.get(id).and_then(RouteEntry::demand);
        let demand = entry.as_ref().and_then(RouteEntry::demand);
        let (verdict, others) = state.routes.budgets.update(id, former, demand);
        self.replace_route(
            &mut state,
            id,
            entry.map(|entry| entry.with_verdict(verdict)),
        );
        for (id, verdict) in others {
            let entry = state.routes.entries.get(&id).cloned();
            self.replace_route(
                &mut state,
                &id,
                entry.map(|entry| entry.with_verdict(verdict)),
            );
        }
        drop(state);
        self.notify_route_objects_changed();
    }

    fn replace_route(&self, state: &mut State, id: &RouteId, entry: Option<RouteEntry>) {
        state.groups.set_route(id, entry.as_ref());
        let previous = match &entry {
            Some(entry) => state.routes.entries.insert(id.clone(), entry.clone()),
            None => state.routes.entries.remove(id),
        };
        let [services, previous_services] = [&entry, &previous].map(|entry| {
            entry
                .as_ref()
                .map(|entry| entry.services(id))
                .unwrap_or_default()
        });
        for service in previous_services.difference(&services) {
            remove_from(&mut state.routes.by_service, service, id);
            state.select_pods_of(service);
        }
        for service in services.difference(&previous_services) {
            let users = state.routes.by_service.entry(service.clone()).or_default();
            users.insert(id.clone());
            state.select_pods_of(service);
        }
        let scaling = entry.as_ref().and_then(RouteEntry::scaling);
        let has_other_scaling = scaling != previous.as_ref().and_then(RouteEntry::scaling);
        // The routes of the first list are reported together, so that the ScaledObjects are not searched for each.
        if has_other_scaling && state.routes.awaited.is_empty() {
            state.notify_users_of_routes(Some(id));
        }
        let versions = entry.zip(previous);
        if !versions.is_some_and(|(entry, previous)| entry.routes_like(&previous)) {
            self.changed_routes.insert(id.clone());
        }
    }

    /// Adds or replaces a Service.
    pub fn apply_service(&self, key: &ObjectKey, service: ServiceInfo) {
        self.set_service(key, Some(service));
    }

    /// Removes a Service.
    pub fn remove_service(&self, key: &ObjectKey) {
        self.set_service(key, None);
    }

    /// Removes the Services that are not in `listed`. Applies to the namespaces that `in_scope` accepts.
    pub fn retain_services(&self, listed: &HashSet<ObjectKey>, in_scope: &dyn Fn(&str) -> bool) {
        let removed = unlisted(self.state.lock().routes.services.keys(), listed, in_scope);
        for key in removed {
            self.remove_service(&key);
        }
    }

    fn set_service(&self, key: &ObjectKey, service: Option<ServiceInfo>) {
        let mut state = self.state.lock();
        let previous = match service.clone() {
            Some(service) => state.routes.services.insert(key.clone(), service),
            None => state.routes.services.remove(key),
        };
        if previous == service {
            return;
        }
        state.select_pods_of(key);
        self.notify_users_of_service(&state, key);
        let suffixes = [ROUTE_SERVICE_SUFFIX, BYPASS_SERVICE_SUFFIX];
        let is_of_clients = suffixes.iter().any(|suffix| key.name.ends_with(suffix));
        if is_of_clients || state.routes.by_service.contains_key(key) {
            self.notify_route_objects_changed();
        }
    }

    /// Notifies the routes that refer to a Service.
    pub(super) fn notify_users_of_service(&self, state: &State, service: &ObjectKey) {
        let users = state.routes.by_service.get(service);
        for id in users.into_iter().flat_map(SortedSet::iter) {
            self.changed_routes.insert(id.clone());
        }
    }
}

impl State {
    /// Registers the selector of a Service, if a route refers to it. So the pods of other Services cost nothing.
    fn select_pods_of(&mut self, service: &ObjectKey) {
        let id = SelectorId::Service(service.clone());
        let is_used = self.routes.by_service.contains_key(service);
        let info = self.routes.services.get(service).filter(|_| is_used);
        match info.and_then(|info| info.selector.clone()) {
            Some(selector) => {
                let namespace = service.namespace.clone();
                self.pods.set_selector(id, namespace, selector);
            }
            None => self.pods.remove_selector(&id),
        }
    }

    pub(super) fn await_routes(&mut self, kind: ObjectKind) {
        if matches!(
            kind,
            ObjectKind::HttpScaledObjects | ObjectKind::InterceptorRoutes
        ) {
            self.routes.awaited.insert(kind);
        }
    }

    pub(super) fn stop_awaiting_routes(&mut self, kind: ObjectKind) {
        if self.routes.awaited.remove(&kind) && self.routes.awaited.is_empty() {
            self.notify_users_of_routes(None);
        }
    }

    /// Notifies the ScaledObjects whose triggers refer to the route `only`, or without it to any route.
    fn notify_users_of_routes(&mut self, only: Option<&RouteId>) {
        for (key, entry) in &self.autoscalers {
            let triggers = entry.object.triggers().iter();
            let mut routes = triggers.filter_map(|trigger| trigger.route(&key.namespace));
            if only.is_none_or(|id| id.object.namespace == key.namespace)
                && routes.any(|route| only.is_none_or(|id| *id == route))
            {
                self.changes.send(key, ChangeSet::ROUTE);
            }
        }
    }
}

#[cfg(test)]
#[path = "routes_test.rs"]
mod tests;

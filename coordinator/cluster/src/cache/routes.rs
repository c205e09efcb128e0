//! Routes of HTTP requests in the cache: HTTPScaledObjects, InterceptorRoutes and the Services that they refer to.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube_core::{Resource, ResourceExt};
use neap_api::http::{
    HttpScaledObject, InterceptorRoute, InvalidRoute, RequestMetric, Route, RouteId, RouteKind,
    RouteService,
};
use neap_api::validate;
use neap_units::ObjectKey;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::{Notify, watch};

use super::pods::SelectorId;
use super::{ClusterCache, State, key_of};
use crate::service::{Endpoints, ServiceInfo};
use crate::{ChangeSet, PodInfo};

/// The object that defines a route.
#[derive(Debug, Clone, PartialEq)]
pub enum RouteObject {
    /// An HTTPScaledObject.
    HttpScaledObject(Arc<HttpScaledObject>),
    /// An InterceptorRoute.
    InterceptorRoute(Arc<InterceptorRoute>),
}

impl RouteObject {
    /// Returns when the object was created, in seconds since 1970.
    pub fn created(&self) -> i64 {
        let created = match self {
            Self::HttpScaledObject(object) => object.creation_timestamp(),
            Self::InterceptorRoute(object) => object.creation_timestamp(),
        };
        created.map_or(0, |created| created.0.as_second())
    }

    /// Returns a reference to the object.
    pub fn owner_reference(&self) -> Option<OwnerReference> {
        match self {
            Self::HttpScaledObject(object) => object.owner_ref(&()),
            Self::InterceptorRoute(object) => object.owner_ref(&()),
        }
    }

    /// Returns `status.ownedHosts`.
    pub fn owned_hosts(&self) -> &[String] {
        let hosts = match self {
            Self::HttpScaledObject(object) => {
                object.status.as_ref().map(|status| &status.owned_hosts)
            }
            Self::InterceptorRoute(object) => {
                object.status.as_ref().map(|status| &status.owned_hosts)
            }
        };
        hosts.map_or(&[], Vec::as_slice)
    }
}

/// A cached route.
#[derive(Debug, Clone)]
pub struct RouteEntry {
    /// The object, without its managed fields.
    pub object: RouteObject,
    /// The route that it defines. `None` if no version was valid.
    pub route: Option<Arc<Route>>,
    /// Why the object is invalid. `route` is then that of an older version.
    pub error: Option<Arc<str>>,
}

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

    /// Whether two versions route the same requests in the same way.
    pub fn routes_like(&self, other: &Self) -> bool {
        self.route == other.route
            && self.object.created() == other.object.created()
            && self.object.owned_hosts() == other.object.owned_hosts()
    }

    fn metrics(&self) -> Option<&[RequestMetric]> {
        Some(&self.route.as_ref()?.metrics)
    }
}

#[derive(Debug, Default)]
pub(super) struct Routes {
    entries: HashMap<RouteId, RouteEntry>,
    services: HashMap<ObjectKey, ServiceInfo>,
    /// The routes that refer to each Service, also to one that does not exist.
    by_service: HashMap<ObjectKey, BTreeSet<RouteId>>,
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
    fn insert(&self, id: RouteId) {
        self.routes.lock().insert(id);
        self.not_empty.notify_one();
    }

    /// Waits for changes, and returns all that are pending. Only one task may wait at a time.
    pub async fn recv(&self) -> HashSet<RouteId> {
        loop {
            let changed = std::mem::take(&mut *self.routes.lock());
            if !changed.is_empty() {
                return changed;
            }
            // `notify_one` stores a permit, so a change that was added meanwhile ends the wait.
            self.not_empty.notified().await;
        }
    }
}

impl ClusterCache {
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
        result.map_err(|reason| format!("Service {:?} {reason}", service.name))
    }

    /// Returns a Service.
    pub fn service(&self, key: &ObjectKey) -> Option<ServiceInfo> {
        self.state.lock().routes.services.get(key).cloned()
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

    /// Returns a receiver whose value changes whenever an HTTPScaledObject, an InterceptorRoute, its Service or a
    /// ScaledObject was added, changed or removed.
    pub fn watch_route_objects(&self) -> watch::Receiver<u64> {
        self.route_objects_version.subscribe()
    }

    pub(super) fn notify_route_objects_changed(&self) {
        self.route_objects_version
            .send_modify(|version| *version = version.wrapping_add(1));
    }

    /// Adds or replaces an HTTPScaledObject.
    pub fn apply_http_scaled_object(&self, object: HttpScaledObject) {
        let route = HttpScaledObject::route;
        let wrap = RouteObject::HttpScaledObject;
        self.apply_route(RouteKind::HttpScaledObject, object, route, wrap);
    }

    /// Adds or replaces an InterceptorRoute.
    pub fn apply_interceptor_route(&self, object: InterceptorRoute) {
        let route = InterceptorRoute::route;
        let wrap = RouteObject::InterceptorRoute;
        self.apply_route(RouteKind::InterceptorRoute, object, route, wrap);
    }

    fn apply_route<K: Resource + Serialize + Default>(
        &self,
        kind: RouteKind,
        mut object: K,
        route: impl FnOnce(&K) -> Result<Route, InvalidRoute>,
        wrap: impl FnOnce(Arc<K>) -> RouteObject,
    ) {
        object.meta_mut().managed_fields = None;
        let Some(key) = key_of(&object) else {
            return;
        };
        let route = match validate::size(&object) {
            Some(refusal) => {
                // What remains is enough to show the error in the status.
                let metadata = ObjectMeta {
                    name: object.meta().name.clone(),
                    namespace: object.meta().namespace.clone(),
                    creation_timestamp: object.meta().creation_timestamp.clone(),
                    ..ObjectMeta::default()
                };
                object = K::default();
                *object.meta_mut() = metadata;
                Err(refusal.to_string())
            }
            None => route(&object).map_err(|error| error.to_string()),
        };
        let id = RouteId::new(kind, key);
        let (route, error) = match route {
            Ok(route) => (Some(Arc::new(route)), None),
            Err(error) => {
                let former = self.route(&id).and_then(|entry| entry.route);
                (former, Some(error.into()))
            }
        };
        let entry = RouteEntry {
            object: wrap(Arc::new(object)),
            route,
            error,
        };
        self.set_route(&id, Some(entry));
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
            state.remove_service_user(service, id);
        }
        for service in services.difference(&previous_services) {
            let users = state.routes.by_service.entry(service.clone()).or_default();
            users.insert(id.clone());
            state.select_pods_of(service);
        }
        let metrics = entry.as_ref().and_then(RouteEntry::metrics);
        if metrics != previous.as_ref().and_then(RouteEntry::metrics) {
            state.notify_users_of_route(id);
        }
        drop(state);
        let versions = entry.zip(previous);
        if !versions.is_some_and(|(entry, previous)| entry.routes_like(&previous)) {
            self.changed_routes.insert(id.clone());
        }
        self.notify_route_objects_changed();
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
        let removed: Vec<ObjectKey> = {
            let state = self.state.lock();
            let keys = state.routes.services.keys();
            keys.filter(|key| in_scope(&key.namespace) && !listed.contains(*key))
                .cloned()
                .collect()
        };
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
        if state.routes.by_service.contains_key(key) {
            self.notify_route_objects_changed();
        }
    }

    /// Notifies the routes that refer to a Service.
    pub(super) fn notify_users_of_service(&self, state: &State, service: &ObjectKey) {
        for id in state.routes.by_service.get(service).into_iter().flatten() {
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

    fn remove_service_user(&mut self, service: &ObjectKey, id: &RouteId) {
        let Some(users) = self.routes.by_service.get_mut(service) else {
            return;
        };
        users.remove(id);
        if users.is_empty() {
            self.routes.by_service.remove(service);
            self.select_pods_of(service);
        }
    }

    /// Notifies the ScaledObjects whose triggers refer to a route.
    fn notify_users_of_route(&mut self, id: &RouteId) {
        for (key, entry) in &self.scaled_objects {
            let mut triggers = entry.object.spec.triggers.iter();
            if key.namespace == id.object.namespace
                && triggers.any(|trigger| trigger.route(&key.namespace).as_ref() == Some(id))
            {
                self.changes.send(key, ChangeSet::ROUTE);
            }
        }
    }
}

#[cfg(test)]
#[path = "routes_test.rs"]
mod tests;

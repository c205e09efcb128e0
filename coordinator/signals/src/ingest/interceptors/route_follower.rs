//! Keeps the [`RouteTable`] current.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use neap_api::http::RouteId;
use neap_cluster::{ClusterCache, ConfigReader, HostOwners, RouteEntry};
use neap_units::ObjectKey;
use neap_units::clock::Clock;

use super::response_bodies::ResponseBodies;
use super::route_message::RouteSources;
use super::route_table::RouteTable;
use crate::requests::RequestStore;

/// Interval at which the ConfigMaps of routes are read.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// Follows the routes of a cache. There must be only one for each cache.
pub struct RouteFollower {
    cache: Arc<ClusterCache>,
    requests: Arc<RequestStore>,
    clock: Arc<dyn Clock>,
    bodies: ResponseBodies,
    /// The versions of the routes on which `owners` is based. Only these are sent.
    routes: HashMap<RouteId, RouteEntry>,
    owners: HostOwners,
}

impl std::fmt::Debug for RouteFollower {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RouteFollower").finish_non_exhaustive()
    }
}

impl RouteFollower {
    /// Creates a follower. `config` reads the bodies of responses.
    pub fn new(
        cache: Arc<ClusterCache>,
        requests: Arc<RequestStore>,
        config: Arc<dyn ConfigReader>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            cache,
            requests,
            clock,
            bodies: ResponseBodies::new(config),
            routes: HashMap::new(),
            owners: HostOwners::default(),
        }
    }

    /// Writes all routes and then their changes to `table`. Never ends.
    pub async fn run(mut self, table: Arc<RouteTable>) {
        // With part of the routes or pods, interceptors would refuse requests that they could forward before.
        self.cache.wait_until_synced().await;
        let mut interceptors = self.requests.watch_interceptor_count();
        let mut refresh_at = self.clock.boottime() + REFRESH_INTERVAL;
        let mut changed = self.read_routes();
        loop {
            // Most changes concern only pods.
            if changed.iter().any(|id| self.is_outdated(id)) {
                changed.extend(self.read_routes());
            }
            let count = *interceptors.borrow();
            for id in &changed {
                self.write(id, count, &table);
            }
            table.publish();
            changed = tokio::select! {
                changed = self.cache.changed_routes().recv() => changed,
                Ok(()) = interceptors.changed() => self.routes.keys().cloned().collect(),
                config_map = self.bodies.changed() => {
                    let ids = self.routes.keys();
                    ids.filter(|id| id.object.namespace == config_map.namespace).cloned().collect()
                }
                () = self.clock.sleep_until(refresh_at) => {
                    refresh_at = self.clock.boottime() + REFRESH_INTERVAL;
                    self.bodies.refresh();
                    HashSet::new()
                }
            };
        }
    }

    fn is_outdated(&self, id: &RouteId) -> bool {
        match (self.routes.get(id), self.cache.route(id)) {
            (Some(known), Some(cached)) => !known.routes_like(&cached),
            (known, cached) => known.is_some() || cached.is_some(),
        }
    }

    /// Reads all routes from the cache. Returns those that are new, or have gained or lost a host.
    fn read_routes(&mut self) -> HashSet<RouteId> {
        let routes = self.cache.routes();
        let owners = HostOwners::new(&routes);
        let ids = routes.iter().map(|(id, _)| id);
        let changed = ids.filter(|id| {
            !self.routes.contains_key(id) || owners.of(id).refused != self.owners.of(id).refused
        });
        let changed = changed.cloned().collect();
        let config_maps = routes.iter().flat_map(|(id, entry)| {
            let names = entry.route.iter().flat_map(|route| route.config_maps());
            names.map(|name| ObjectKey::new(id.object.namespace.clone(), name))
        });
        self.bodies.set_wanted(config_maps.collect());
        self.routes = routes.into_iter().collect();
        self.owners = owners;
        changed
    }

    fn write(&self, id: &RouteId, interceptors: usize, table: &RouteTable) {
        let entry = self.routes.get(id);
        let Some(RouteEntry {
            object,
            route: Some(route),
            ..
        }) = entry
        else {
            return table.set(id, None);
        };
        let pods = self
            .cache
            .pods_of_service(&id.object.namespace, &route.service);
        self.requests.observe_pods(id, &pods, self.clock.boottime());
        let sources = RouteSources {
            id,
            route,
            created: object.created(),
            hosts: self.owners.of(id),
            cache: &self.cache,
            bodies: &self.bodies,
            interceptors,
        };
        table.set(id, Some(sources.message()));
    }
}

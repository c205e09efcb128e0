//! The routes that the coordinators have sent.

use std::collections::HashMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use http::HeaderMap;
use neap_proto::http::Route;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::balancer::{Backend, Changes, Limits};
use crate::metrics::{Metrics, RouteMetrics};
use crate::routing::{Matcher, Table};
use crate::static_response::StaticResponse;
use crate::upstream::Dialer;

/// One version of a route, prepared for requests. All versions share the backends and the metrics.
#[derive(Debug)]
pub(crate) struct ServedRoute {
    pub(crate) spec: Arc<Route>,
    pub(crate) backend: Arc<Backend>,
    pub(crate) fallback: Option<Arc<Backend>>,
    pub(crate) placeholder: Option<StaticResponse>,
    pub(crate) static_routes: Vec<StaticRoute>,
    pub(crate) metrics: Arc<RouteMetrics>,
}

/// Requests that are not part of the route's load.
#[derive(Debug)]
pub(crate) struct StaticRoute {
    pub(crate) rules: Matcher,
    pub(crate) response: StaticResponse,
    /// The response is also sent while an endpoint is ready.
    pub(crate) always: bool,
}

/// The current version of a route.
type Current = Arc<ArcSwap<ServedRoute>>;

/// All routes. Requests read them without waiting for changes.
#[derive(Debug)]
pub(crate) struct Routes {
    /// `None` until a coordinator has sent routes.
    table: ArcSwap<Option<Table<Current>>>,
    /// By Route.id. Removed routes are kept until their requests are complete.
    by_id: Mutex<HashMap<String, Current>>,
    limits: Arc<Limits>,
    dialer: Dialer,
    changes: Arc<Changes>,
    metrics: Arc<Metrics>,
}

impl Routes {
    /// Creates an empty table. Routes with a changed load are added to `changes`.
    pub(crate) fn new(
        limits: Arc<Limits>,
        dialer: Dialer,
        changes: Arc<Changes>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            table: ArcSwap::default(),
            by_id: Mutex::default(),
            limits,
            dialer,
            changes,
            metrics,
        }
    }

    /// Whether a coordinator has sent routes.
    pub(crate) fn are_known(&self) -> bool {
        self.table.load().is_some()
    }

    /// Returns the number of requests that wait for endpoints.
    pub(crate) fn held(&self) -> usize {
        self.limits.held()
    }

    /// Returns the route of a request.
    pub(crate) fn find(
        &self,
        host: &str,
        path: &str,
        headers: &HeaderMap,
    ) -> Option<Arc<ServedRoute>> {
        let table = self.table.load();
        Some((**table).as_ref()?.find(host, path, headers)?.load_full())
    }

    /// Returns all routes that are not removed.
    pub(crate) fn all(&self) -> Vec<Arc<ServedRoute>> {
        let by_id = self.by_id.lock();
        by_id
            .values()
            .map(|route| route.load_full())
            .filter(|route| !route.backend.is_removed())
            .collect()
    }

    /// Replaces all routes.
    pub(crate) fn replace(&self, routes: &HashMap<String, Arc<Route>>) {
        let mut by_id = self.by_id.lock();
        let mut is_routing_changed = !self.are_known();
        by_id.retain(|id, current| {
            let backend = &current.load().backend;
            if !routes.contains_key(id) && !backend.is_removed() {
                backend.remove();
                is_routing_changed = true;
            }
            routes.contains_key(id) || backend.counts().in_flight > 0
        });
        for (id, route) in routes {
            let Some(current) = by_id.get(id) else {
                by_id.insert(
                    id.clone(),
                    Arc::new(ArcSwap::new(self.prepare(route, None))),
                );
                is_routing_changed = true;
                continue;
            };
            let previous = current.load();
            let was_removed = previous.backend.is_removed();
            if was_removed || !Arc::ptr_eq(&previous.spec, route) {
                is_routing_changed |= was_removed || !matches_same(&previous.spec, route);
                current.store(self.prepare(route, Some(&previous)));
            }
        }
        if is_routing_changed {
            let all = routes
                .iter()
                .filter_map(|(id, route)| Some((&**route, by_id.get(id)?.clone())));
            self.table.store(Arc::new(Some(Table::new(all))));
        }
    }

    fn prepare(&self, spec: &Arc<Route>, previous: Option<&ServedRoute>) -> Arc<ServedRoute> {
        let backend = |known: Option<&Arc<Backend>>, spec, changes| match known {
            Some(backend) => {
                backend.update(spec);
                backend.clone()
            }
            None => Backend::new(spec, &self.limits, self.dialer.clone(), changes),
        };
        let fallback = spec.fallback.clone().map(|mut fallback| {
            fallback.namespace.clone_from(&spec.namespace);
            let known = previous.and_then(|previous| previous.fallback.as_ref());
            backend(known, fallback.into(), None)
        });
        let static_routes = spec.static_routes.iter().filter_map(|route| {
            Some(StaticRoute {
                rules: Matcher::new(&route.rules),
                response: StaticResponse::new(route.response.as_ref()?),
                always: route.always,
            })
        });
        let known = previous.map(|previous| &previous.backend);
        Arc::new(ServedRoute {
            spec: spec.clone(),
            backend: backend(known, spec.clone(), Some(self.changes.clone())),
            fallback,
            placeholder: spec.placeholder.as_ref().map(StaticResponse::new),
            static_routes: static_routes.collect(),
            metrics: self.metrics.routes.of(&spec.namespace, &spec.name),
        })
    }

    /// Drains a route, and confirms that to the leader.
    pub(crate) fn drain(&self, route: &str, drain_id: u64) {
        if let Some(route) = self.by_id.lock().get(route) {
            route.load().backend.drain();
        }
        self.changes.confirm_drain(drain_id);
    }

    /// Ends the drain of a route.
    pub(crate) fn resume(&self, route: &str) {
        if let Some(route) = self.by_id.lock().get(route) {
            route.load().backend.resume();
        }
    }

    /// Lets one [`TICK`](crate::balancer::TICK) pass.
    pub(crate) fn tick(&self) {
        let now = Instant::now();
        for route in self.all() {
            for backend in route.fallback.iter().chain([&route.backend]) {
                backend.tick(now);
            }
        }
        self.metrics.routes.remove_unused();
    }
}

/// Whether two versions of a route get the same requests. If so, the table remains valid, and a change of
/// endpoints costs little even if there are many routes.
fn matches_same(a: &Route, b: &Route) -> bool {
    a.rules == b.rules
        && a.namespace == b.namespace
        && a.name == b.name
        && a.is_interceptor_route == b.is_interceptor_route
        && a.created == b.created
}

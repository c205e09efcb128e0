//! Shares the interceptor between routes and namespaces.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A request takes one place for each started amount of this many bytes.
const PLACE_BYTES: usize = 16 << 10;
/// Minimum time between two probes of one namespace. It may have many routes to pods that never become ready.
const PROBE_SPACING: Duration = Duration::from_millis(1);

/// The places for requests that wait. A route may have half of those that other routes leave, and a namespace three quarters
/// of those that other namespaces leave. So some are still free after several have taken all that they can.
#[derive(Debug)]
pub(crate) struct Limits {
    places: usize,
    /// Maximum number of requests of a route that has no limit of its own. 0 for none.
    pub(super) max_per_route: usize,
    taken: Mutex<Taken>,
    /// Maximum number of requests in flight of one namespace. Each may need two connections.
    max_per_namespace: usize,
    namespaces: Mutex<HashMap<String, Weak<Namespace>>>,
}

#[derive(Debug, Default)]
struct Taken {
    requests: usize,
    places: usize,
}

/// What the routes of one namespace use together.
#[derive(Debug)]
struct Namespace {
    /// Changed only under the lock of [`Taken`].
    places: AtomicUsize,
    in_flight: AtomicUsize,
    next_probe: Mutex<Instant>,
}

/// The limits of one route.
#[derive(Debug)]
pub(super) struct RouteLimits {
    pub(super) all: Arc<Limits>,
    namespace: Arc<Namespace>,
    /// Changed only under the lock of [`Taken`].
    places: AtomicUsize,
}

/// Counts a request that waits until it is dropped.
#[derive(Debug)]
pub(super) struct Hold {
    route: Arc<RouteLimits>,
    places: usize,
}

impl Limits {
    pub(crate) fn new(places: usize, max_per_route: usize, max_per_namespace: usize) -> Arc<Self> {
        Arc::new(Self {
            places,
            max_per_route,
            taken: Mutex::default(),
            max_per_namespace,
            namespaces: Mutex::default(),
        })
    }

    /// Returns the number of requests that wait.
    pub(crate) fn held(&self) -> usize {
        self.taken.lock().requests
    }

    pub(super) fn for_route_in(self: &Arc<Self>, namespace: &str) -> Arc<RouteLimits> {
        let mut namespaces = self.namespaces.lock();
        let known = namespaces.get(namespace).and_then(Weak::upgrade);
        let namespace = known.unwrap_or_else(|| {
            let new = Arc::new(Namespace {
                places: 0.into(),
                in_flight: 0.into(),
                next_probe: Instant::now().into(),
            });
            namespaces.retain(|_, known| known.strong_count() > 0);
            namespaces.insert(namespace.to_owned(), Arc::downgrade(&new));
            new
        });
        Arc::new(RouteLimits {
            all: self.clone(),
            namespace,
            places: AtomicUsize::new(0),
        })
    }
}

impl RouteLimits {
    /// Counts a request until [`leave`](Self::leave). Returns whether its namespace has room for it.
    pub(super) fn enter(&self) -> bool {
        self.namespace.in_flight.fetch_add(1, Relaxed) < self.all.max_per_namespace
    }

    pub(super) fn leave(&self) {
        self.namespace.in_flight.fetch_sub(1, Relaxed);
    }

    /// Reserves the time of a probe.
    pub(super) fn schedule_probe(&self, now: Instant) -> Instant {
        let mut next = self.namespace.next_probe.lock();
        let at = now.max(*next);
        *next = at + PROBE_SPACING;
        at
    }

    /// Takes the places of a request that occupies `bytes`. Returns `None` if too many requests wait.
    pub(super) fn try_hold(self: &Arc<Self>, bytes: usize) -> Option<Hold> {
        let places = bytes.div_ceil(PLACE_BYTES).max(1);
        let mut taken = self.all.taken.lock();
        let free = self.all.places - taken.places;
        let of_namespace = self.namespace.places.load(Relaxed);
        if self.places.load(Relaxed) + places > free || of_namespace / 3 >= free {
            return None;
        }
        taken.requests += 1;
        taken.places += places;
        self.namespace.places.fetch_add(places, Relaxed);
        self.places.fetch_add(places, Relaxed);
        Some(Hold {
            route: self.clone(),
            places,
        })
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let route = &self.route;
        let mut taken = route.all.taken.lock();
        taken.requests -= 1;
        taken.places -= self.places;
        route.places.fetch_sub(self.places, Relaxed);
        route.namespace.places.fetch_sub(self.places, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_wait_only_for_those_of_their_own_namespace() {
        let limits = Limits::new(0, 0, 0);
        let routes = ["a", "a", "b"].map(|namespace| limits.for_route_in(namespace));
        let now = Instant::now();
        assert_eq!(
            routes.map(|route| route.schedule_probe(now)),
            [now, now + PROBE_SPACING, now]
        );
    }

    #[test]
    fn routes_and_namespaces_leave_places_to_others() {
        let limits = Limits::new(64, 0, 0);
        let fill = |namespace, bytes| {
            let route = limits.for_route_in(namespace);
            std::iter::from_fn(|| route.try_hold(bytes)).collect::<Vec<_>>()
        };
        let held = ["a", "a", "a", "b", "c"].map(|namespace| fill(namespace, 100));
        assert_eq!(held.each_ref().map(Vec::len), [32, 16, 0, 8, 4]);
        assert_eq!(limits.held(), 60);
        drop(held);
        assert_eq!(limits.held(), 0);
        assert_eq!(fill("a", 4 * PLACE_BYTES).len(), 8);
    }
}

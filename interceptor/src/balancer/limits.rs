//! Limits on requests that wait.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;

/// A request takes one place for each started amount of this many bytes.
const PLACE_BYTES: usize = 16 << 10;

/// The places for requests that wait. A route may have half of those that other routes leave, and a namespace three quarters
/// of those that other namespaces leave. So some are still free after several have taken all that they can.
#[derive(Debug)]
pub(crate) struct Limits {
    places: usize,
    /// Maximum number of requests of a route that has no limit of its own. 0 for none.
    pub(super) max_per_route: usize,
    taken: Mutex<Taken>,
}

#[derive(Debug, Default)]
struct Taken {
    requests: usize,
    places: usize,
    /// Places of each namespace that has any.
    by_namespace: HashMap<Arc<str>, usize>,
}

/// The places of one route.
#[derive(Debug)]
pub(super) struct RouteLimits {
    pub(super) all: Arc<Limits>,
    namespace: Arc<str>,
    /// Changed only under the lock of `all`.
    places: AtomicUsize,
}

/// Counts a request that waits until it is dropped.
#[derive(Debug)]
pub(super) struct Hold {
    route: Arc<RouteLimits>,
    places: usize,
}

impl Limits {
    pub(crate) fn new(places: usize, max_per_route: usize) -> Arc<Self> {
        Arc::new(Self {
            places,
            max_per_route,
            taken: Mutex::default(),
        })
    }

    /// Returns the number of requests that wait.
    pub(crate) fn held(&self) -> usize {
        self.taken.lock().requests
    }

    pub(super) fn for_route_in(self: &Arc<Self>, namespace: &str) -> Arc<RouteLimits> {
        Arc::new(RouteLimits {
            all: self.clone(),
            namespace: namespace.into(),
            places: AtomicUsize::new(0),
        })
    }
}

impl RouteLimits {
    /// Takes the places of a request that occupies `bytes`. Returns `None` if too many requests wait.
    pub(super) fn try_hold(self: &Arc<Self>, bytes: usize) -> Option<Hold> {
        let places = bytes.div_ceil(PLACE_BYTES).max(1);
        let mut taken = self.all.taken.lock();
        let free = self.all.places - taken.places;
        let of_namespace = taken
            .by_namespace
            .get(&self.namespace)
            .copied()
            .unwrap_or(0);
        if self.places.load(Relaxed) + places > free || of_namespace / 3 >= free {
            return None;
        }
        taken.requests += 1;
        taken.places += places;
        taken
            .by_namespace
            .insert(self.namespace.clone(), of_namespace + places);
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
        match taken.by_namespace.get_mut(&route.namespace) {
            Some(places) if *places > self.places => *places -= self.places,
            _ => drop(taken.by_namespace.remove(&route.namespace)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_and_namespaces_leave_places_to_others() {
        let limits = Limits::new(64, 0);
        let fill = |namespace, bytes| {
            let route = limits.for_route_in(namespace);
            std::iter::from_fn(|| route.try_hold(bytes)).collect::<Vec<_>>()
        };
        let held = ["a", "a", "a", "b", "c"].map(|namespace| fill(namespace, 100));
        assert_eq!(held.each_ref().map(Vec::len), [32, 16, 0, 8, 4]);
        assert_eq!(limits.held(), 60);
        drop(held);
        assert!(limits.taken.lock().by_namespace.is_empty());
        assert_eq!(fill("a", 4 * PLACE_BYTES).len(), 8);
    }
}

//! [`RouteTable`]: all routes, and what has changed since an interceptor last received them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use neap_proto::http::{Route, Routes};
use neap_triggers::RouteId;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::watch;

/// Number of changes that are remembered. An interceptor that lags further behind receives all routes again.
const MAX_CHANGES: usize = 4_096;
/// Size above which a list of routes is split, in bytes. The protocol allows 1 MiB.
const MAX_MESSAGE: usize = 512 << 10;

/// All routes with their endpoints, as interceptors receive them.
#[derive(Debug, Default)]
pub struct RouteTable {
    table: Mutex<Table>,
    /// Number of published changes. `None` until the table is complete.
    version: watch::Sender<Option<u64>>,
}

#[derive(Debug, Default)]
struct Table {
    routes: BTreeMap<RouteId, Arc<Route>>,
    /// The last changed routes, in order.
    changes: VecDeque<RouteId>,
    /// Number of changes so far.
    version: u64,
}

impl RouteTable {
    pub(super) fn set(&self, id: &RouteId, route: Option<Route>) {
        let mut table = self.table.lock();
        if table.routes.get(id).map(AsRef::as_ref) == route.as_ref() {
            return;
        }
        match route {
            Some(route) => table.routes.insert(id.clone(), Arc::new(route)),
            None => table.routes.remove(id),
        };
        if table.changes.len() == MAX_CHANGES {
            table.changes.pop_front();
        }
        table.changes.push_back(id.clone());
        table.version += 1;
    }

    /// Notifies the streams of the changes.
    pub(super) fn publish(&self) {
        let version = Some(self.table.lock().version);
        self.version.send_if_modified(|published| {
            let has_changed = *published != version;
            *published = version;
            has_changed
        });
    }

    /// Returns a receiver that is notified of changes.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<u64>> {
        self.version.subscribe()
    }

    /// Returns the changes since `version`, or all routes if it is `None` or too old, and the current version.
    pub(super) fn changes_since(&self, version: Option<u64>) -> (Vec<Routes>, u64) {
        let table = self.table.lock();
        let missed = version.and_then(|version| usize::try_from(table.version - version).ok());
        let missed = missed.filter(|missed| *missed <= table.changes.len());
        let Some(missed) = missed else {
            let messages = split(true, table.routes.values().cloned(), Vec::new());
            return (messages, table.version);
        };
        let changed: BTreeSet<_> = table.changes.iter().rev().take(missed).collect();
        let (mut routes, mut removed) = (Vec::new(), Vec::new());
        for id in changed {
            match table.routes.get(id) {
                Some(route) => routes.push(route.clone()),
                None => removed.push(id.to_string()),
            }
        }
        let messages = if routes.is_empty() && removed.is_empty() {
            Vec::new()
        } else {
            split(false, routes.into_iter(), removed)
        };
        (messages, table.version)
    }
}

/// Returns the routes in as many messages as needed. Only the first one has `all` and `removed`.
fn split(all: bool, routes: impl Iterator<Item = Arc<Route>>, removed: Vec<String>) -> Vec<Routes> {
    let mut messages = vec![Routes {
        all,
        removed,
        ..Routes::default()
    }];
    let mut size = 0;
    for route in routes {
        let bytes = route.encoded_len();
        if size + bytes > MAX_MESSAGE && size > 0 {
            messages.push(Routes::default());
            size = 0;
        }
        size += bytes;
        if let Some(last) = messages.last_mut() {
            last.routes.push(Arc::unwrap_or_clone(route));
        }
    }
    for message in messages.iter_mut().rev().skip(1) {
        message.more = true;
    }
    messages
}

#[cfg(test)]
mod table_tests {
    use neap_triggers::RouteKind;
    use neap_units::ObjectKey;

    use super::*;

    fn id(name: &str) -> RouteId {
        RouteId::new(RouteKind::HttpScaledObject, ObjectKey::new("shop", name))
    }

    fn route(name: &str, problem: usize) -> Option<Route> {
        Some(Route {
            id: id(name).to_string(),
            problem: "x".repeat(problem),
            ..Route::default()
        })
    }

    #[test]
    fn an_interceptor_receives_what_has_changed_since() {
        let table = RouteTable::default();
        table.set(&id("a"), route("a", 0));
        table.set(&id("b"), route("b", 0));
        let (all, version) = table.changes_since(None);
        assert!(all[0].all && all[0].routes.len() == 2);
        assert_eq!(table.changes_since(Some(version)), (Vec::new(), version));
        table.set(&id("a"), route("a", 0));
        assert_eq!(table.changes_since(Some(version)).1, version, "the same");
        table.set(&id("a"), route("a", 1));
        table.set(&id("a"), route("a", 2));
        table.set(&id("b"), None);
        let (changes, _) = table.changes_since(Some(version));
        assert!(!changes[0].all);
        assert_eq!(changes[0].routes, [route("a", 2).unwrap()]);
        assert_eq!(changes[0].removed, ["httpscaledobject/shop/b"]);
        for n in 0..=MAX_CHANGES {
            table.set(&id("a"), route("a", n % 2));
        }
        assert!(
            table.changes_since(Some(version)).0[0].all,
            "too far behind"
        );
    }

    #[test]
    fn large_lists_are_split() {
        let table = RouteTable::default();
        for name in ["a", "b", "c"] {
            table.set(&id(name), route(name, MAX_MESSAGE / 2));
        }
        let (messages, _) = table.changes_since(None);
        let sizes: Vec<_> = messages
            .iter()
            .map(|m| (m.all, m.routes.len(), m.more))
            .collect();
        assert_eq!(
            sizes,
            [(true, 1, true), (false, 1, true), (false, 1, false)]
        );
    }
}

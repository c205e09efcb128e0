//! The table of all routes.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use http::HeaderMap;
use neap_proto::http::{Route, Rule};
use neap_units::host_name;

use super::entry::Entry;
use super::{host, path};

/// Maps requests to routes. `T` is what the caller keeps for each route.
#[derive(Debug)]
pub(crate) struct Table<T> {
    routes: Vec<T>,
    hosts: HashMap<String, Paths>,
    /// By what follows the `*`.
    wildcards: HashMap<String, Paths>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self {
            routes: Vec::new(),
            hosts: HashMap::new(),
            wildcards: HashMap::new(),
        }
    }
}

impl<T> Table<T> {
    /// Creates a table. An InterceptorRoute replaces the HTTPScaledObject with the same namespace and name.
    pub(crate) fn new<'a>(routes: impl Iterator<Item = (&'a Route, T)> + Clone) -> Self {
        let key = |route: &'a Route| (route.namespace.as_str(), route.name.as_str());
        let interceptor_routes: HashSet<_> = routes
            .clone()
            .filter(|(route, _)| route.is_interceptor_route)
            .map(|(route, _)| key(route))
            .collect();
        let mut table = Self::default();
        for (route, value) in routes {
            if !route.is_interceptor_route && interceptor_routes.contains(&key(route)) {
                continue;
            }
            for rule in &route.rules {
                table.add_rule(route, rule);
            }
            table.routes.push(value);
        }
        for paths in table.hosts.values_mut().chain(table.wildcards.values_mut()) {
            paths.sort();
        }
        table
    }

    fn add_rule(&mut self, route: &Route, rule: &Rule) {
        let any = [String::new()];
        let or_any = |list: &'_ [String]| {
            if list.is_empty() {
                any.to_vec()
            } else {
                list.to_vec()
            }
        };
        let Some(entry) = Entry::new(self.routes.len(), route, rule).map(Arc::new) else {
            return;
        };
        for name in or_any(&rule.hosts) {
            let name = host_name(&name);
            let paths = match name.strip_prefix('*') {
                None if !name.is_empty() => self.hosts.entry(name.into_owned()),
                suffix => self.wildcards.entry(suffix.unwrap_or_default().to_owned()),
            };
            let paths = paths.or_default();
            paths.namespaces.insert(route.namespace.clone());
            for prefix in or_any(&rule.paths) {
                paths.insert(prefix.as_bytes(), entry.clone());
            }
        }
    }

    /// Returns the route of a request. `host` may have a port, and `path` is escaped.
    pub(crate) fn find(&self, host: &str, path: &str, headers: &HeaderMap) -> Option<&T> {
        let name = host_name(host);
        let path = path::unescape(path);
        let wildcards = host::suffixes(&name).filter_map(|suffix| self.wildcards.get(suffix));
        let mut hosts = self.hosts.get(&*name).into_iter().chain(wildcards);
        let first = hosts.next()?;
        let entry = first.find(&path, headers).or_else(|| {
            let mut entries = hosts.filter_map(|paths| paths.find(&path, headers));
            entries.find(|entry| first.namespaces.contains(entry.namespace()))
        })?;
        self.routes.get(entry.route)
    }
}

/// The routes of a host by path: a tree of segments. It is a list of nodes that refer to each other by
/// index, because nested nodes would be dropped recursively.
#[derive(Debug)]
struct Paths {
    /// The first node is the root.
    nodes: Vec<Node>,
    /// The namespaces with a route for the host.
    namespaces: HashSet<String>,
}

#[derive(Debug, Default)]
struct Node {
    children: HashMap<Box<[u8]>, usize>,
    entries: Vec<Arc<Entry>>,
}

impl Default for Paths {
    fn default() -> Self {
        Self {
            nodes: vec![Node::default()],
            namespaces: HashSet::new(),
        }
    }
}

impl Paths {
    fn insert(&mut self, prefix: &[u8], entry: Arc<Entry>) {
        let mut index = 0;
        for segment in path::segments(prefix) {
            let next = self.nodes.len();
            index = *self.nodes[index]
                .children
                .entry(segment.into())
                .or_insert(next);
            if index == next {
                self.nodes.push(Node::default());
            }
        }
        self.nodes[index].entries.push(entry);
    }

    fn sort(&mut self) {
        for node in &mut self.nodes {
            node.entries.sort_by(|a, b| a.rank.cmp(&b.rank));
        }
    }

    fn find(&self, path: &[u8], headers: &HeaderMap) -> Option<&Arc<Entry>> {
        let mut node = &self.nodes[0];
        let mut longest = node;
        for segment in path::segments(path) {
            let Some(child) = node.children.get(segment) else {
                break;
            };
            node = &self.nodes[*child];
            if !node.entries.is_empty() {
                longest = node;
            }
        }
        let mut entries = longest.entries.iter();
        entries.find(|entry| entry.headers.matches(headers))
    }
}

#[cfg(test)]
#[path = "table_test.rs"]
mod tests;

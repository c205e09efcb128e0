//! The watched namespaces.

use std::sync::Arc;

use kube::api::Api;
use kube::core::{ApiResource, DynamicResourceScope, NamespaceResourceScope};
use kube::{Client, Resource};

/// All namespaces, or a list of them (`watchNamespaces`).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Scope {
    /// One watch for the whole cluster. Requires ClusterRoles.
    #[default]
    Cluster,
    /// One watch for each of these namespaces. Requires a Role in each.
    Namespaces(Arc<[Arc<str>]>),
}

/// The API of each watch of a kind, with the watched namespace. `None` means all namespaces.
pub type NamespacedApis<K> = Vec<(Option<Arc<str>>, Api<K>)>;

impl Scope {
    /// Creates a scope of these namespaces, or of the whole cluster if the list is empty.
    pub fn new(namespaces: &[String]) -> Self {
        if namespaces.is_empty() {
            return Self::Cluster;
        }
        let mut list: Vec<Arc<str>> = namespaces.iter().map(|name| name.as_str().into()).collect();
        list.sort();
        list.dedup();
        Self::Namespaces(list.into())
    }

    /// Returns a scope that also has `namespace`.
    pub fn with(&self, namespace: &str) -> Self {
        let Self::Namespaces(list) = self else {
            return Self::Cluster;
        };
        let names = list.iter().map(AsRef::as_ref).chain([namespace]);
        Self::new(&names.map(str::to_owned).collect::<Vec<_>>())
    }

    /// Returns the namespace of each watch. `None` is a watch of all namespaces.
    pub fn namespaces(&self) -> Vec<Option<Arc<str>>> {
        match self {
            Self::Cluster => vec![None],
            Self::Namespaces(list) => list.iter().cloned().map(Some).collect(),
        }
    }

    /// Returns the namespace and the API of each watch of a kind.
    pub fn apis<K>(&self, client: &Client) -> NamespacedApis<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        let api = |namespace: Option<Arc<str>>| match &namespace {
            None => (None, Api::all(client.clone())),
            Some(name) => (namespace.clone(), Api::namespaced(client.clone(), name)),
        };
        self.namespaces().into_iter().map(api).collect()
    }
}

/// Returns the API of `resource` in one namespace, or in all.
pub fn dynamic_api<K>(client: &Client, namespace: Option<&str>, resource: &ApiResource) -> Api<K>
where
    K: Resource<Scope = DynamicResourceScope, DynamicType = ApiResource>,
{
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, resource),
        None => Api::all_with(client.clone(), resource),
    }
}

/// Returns whether a watch of `watched` includes objects in `namespace`.
pub fn includes_namespace(watched: Option<&str>, namespace: &str) -> bool {
    watched.is_none_or(|watched| watched == namespace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_is_one_watch_per_listed_namespace() {
        assert_eq!(Scope::new(&[]).namespaces(), [None]);
        let two = Scope::new(&["b".into(), "a".into(), "b".into()]);
        assert_eq!(two.namespaces(), [Some("a".into()), Some("b".into())]);
        assert_eq!(two.with("a"), two);
        assert_eq!(Scope::Cluster.with("a"), Scope::Cluster);
        assert!(
            includes_namespace(None, "x")
                && includes_namespace(Some("x"), "x")
                && !includes_namespace(Some("x"), "y")
        );
    }
}

//! Watches CapacityPolicies, and nodes while there is a policy.

use std::collections::HashSet;
use std::sync::Arc;

use futures::future::join_all;
use kube::Client;
use kube::ResourceExt;
use kube::api::Api;
use kube::core::DeserializeGuard;
use neap_api::CapacityPolicy;
use neap_cluster::partial::{PartialNode, node_info};
use neap_cluster::{CapacityObjects, ClusterCache};
use neap_kube_access::{Scope, Watch, WatchHandler, includes_namespace, run_watch};
use neap_units::clock::Clock;
use neap_units::{NodeName, ObjectKey};
use tokio_util::sync::CancellationToken;

/// Fills [`CapacityObjects`] from an API server.
pub struct CapacityWatches {
    client: Client,
    scope: Scope,
    cache: Arc<ClusterCache>,
    clock: Arc<dyn Clock>,
    objects: Arc<CapacityObjects>,
}

impl CapacityWatches {
    /// Creates the watches of the CapacityPolicies in `scope`. `cache` records their age.
    pub fn new(
        client: Client,
        scope: Scope,
        cache: Arc<ClusterCache>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            objects: Arc::new(CapacityObjects::new(scope.namespaces().len())),
            client,
            scope,
            cache,
            clock,
        }
    }

    /// Returns the watched objects.
    pub fn objects(&self) -> Arc<CapacityObjects> {
        self.objects.clone()
    }

    /// Runs until `stop` is cancelled.
    pub async fn run(self, stop: CancellationToken) {
        let apis = self
            .scope
            .apis::<DeserializeGuard<CapacityPolicy>>(&self.client);
        let policies = apis
            .into_iter()
            .map(|(namespace, api)| self.watch_policies(namespace, api, &stop));
        tokio::join!(
            join_all(policies),
            stop.run_until_cancelled(self.watch_nodes_while_needed())
        );
    }

    async fn watch_policies(
        &self,
        namespace: Option<Arc<str>>,
        api: Api<DeserializeGuard<CapacityPolicy>>,
        stop: &CancellationToken,
    ) {
        let watch = self.watch(api, "capacitypolicies", namespace.clone());
        let mut handler = PolicyHandler {
            namespace,
            objects: self.objects.clone(),
            is_listed: false,
        };
        run_watch(watch, &mut handler, self.clock.as_ref(), stop).await;
    }

    /// Watches nodes as long as there is a CapacityPolicy.
    async fn watch_nodes_while_needed(&self) {
        let mut policy_count = self.objects.policy_count();
        // Waiting fails only without a sender, and `self` owns it.
        while policy_count.wait_for(|count| *count > 0).await.is_ok() {
            let watch = self.watch(Api::all(self.client.clone()), "nodes", None);
            let mut handler = NodeHandler(self.objects.clone());
            let never = CancellationToken::new();
            tokio::select! {
                () = run_watch(watch, &mut handler, self.clock.as_ref(), &never) => {}
                _ = policy_count.wait_for(|count| *count == 0) => {}
            }
            self.objects.forget_nodes();
        }
    }

    fn watch<K>(&self, api: Api<K>, resource: &str, namespace: Option<Arc<str>>) -> Watch<K> {
        let now = self.clock.boottime();
        Watch::new(api, self.cache.add_watch(resource.into(), namespace, now))
    }
}

/// Handles the watch of the CapacityPolicies of one namespace, or of all.
struct PolicyHandler {
    namespace: Option<Arc<str>>,
    objects: Arc<CapacityObjects>,
    is_listed: bool,
}

impl WatchHandler for PolicyHandler {
    type Object = DeserializeGuard<CapacityPolicy>;
    type Key = ObjectKey;

    fn apply(&mut self, object: Self::Object) -> Option<ObjectKey> {
        let key = ObjectKey::new(object.namespace()?, object.name_any());
        match object.0 {
            Ok(policy) => self.objects.apply_policy(policy),
            Err(invalid) => {
                tracing::warn!(policy = %key, error = invalid.error, "CapacityPolicy is invalid; its last valid version stays in use");
                Some(key)
            }
        }
    }

    fn remove(&mut self, object: Self::Object) {
        let namespace = object.namespace().unwrap_or_default();
        let key = ObjectKey::new(namespace, object.name_any());
        self.objects.remove_policy(&key);
    }

    fn list_completed(&mut self, listed: &HashSet<ObjectKey>) {
        let watched = self.namespace.as_deref();
        self.objects
            .retain_policies(listed, |namespace| includes_namespace(watched, namespace));
        if !std::mem::replace(&mut self.is_listed, true) {
            self.objects.record_first_list();
        }
    }
}

/// Handles the watch of nodes.
struct NodeHandler(Arc<CapacityObjects>);

impl WatchHandler for NodeHandler {
    type Object = PartialNode;
    type Key = NodeName;

    fn apply(&mut self, node: PartialNode) -> Option<NodeName> {
        let name = NodeName::new(&node.name_any()).ok()?;
        self.0.apply_node(name.clone(), node_info(node));
        Some(name)
    }

    fn remove(&mut self, node: PartialNode) {
        if let Ok(name) = NodeName::new(&node.name_any()) {
            self.0.remove_node(&name);
        }
    }

    fn list_completed(&mut self, listed: &HashSet<NodeName>) {
        self.0.retain_nodes(listed);
    }
}

#[cfg(test)]
#[path = "watches_test.rs"]
mod tests;

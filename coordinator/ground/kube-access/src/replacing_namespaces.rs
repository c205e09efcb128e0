//! Watches the namespaces in which a drain waits for replacements.

use std::collections::HashSet;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Namespace;
use kube::api::PartialObjectMeta;
use kube::{Api, ResourceExt};
use neap_cluster::ClusterCache;

use crate::{ObjectWatcher, WatchHandler};

impl ObjectWatcher {
    /// Keeps [`ClusterCache::replaces_before_eviction`] current.
    pub async fn watch_replacing_namespaces(self) {
        let watch = self.watch_of(Api::all(self.client.clone()), "namespaces", None);
        let (cache, names) = (self.cache.clone(), None);
        self.run(watch, Handler { cache, names }).await;
    }
}

struct Handler {
    cache: Arc<ClusterCache>,
    /// `None` until the first list is complete.
    names: Option<HashSet<String>>,
}

impl Handler {
    fn change(&mut self, change: impl FnOnce(&mut HashSet<String>) -> bool) {
        if let Some(names) = &mut self.names
            && change(names)
        {
            self.cache.set_replacing_namespaces(names.clone());
        }
    }
}

impl WatchHandler for Handler {
    type Object = PartialObjectMeta<Namespace>;
    type Key = String;

    const LABEL_SELECTOR: Option<&'static str> = Some("neap.dev/replace-before-eviction=true");

    fn apply(&mut self, namespace: Self::Object) -> Option<String> {
        self.change(|names| names.insert(namespace.name_any()));
        namespace.metadata.name
    }

    fn remove(&mut self, namespace: Self::Object) {
        self.change(|names| names.remove(&namespace.name_any()));
    }

    fn list_completed(&mut self, listed: &HashSet<String>) {
        self.names = Some(listed.clone());
        self.cache.set_replacing_namespaces(listed.clone());
    }
}

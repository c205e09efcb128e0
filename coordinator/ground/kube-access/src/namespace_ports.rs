//! Watches the ConfigMap with the interceptors' port for each namespace.

use std::collections::HashSet;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use neap_api::http::NamespacePorts;
use neap_cluster::ClusterCache;

use crate::{ObjectWatcher, WatchHandler};

impl ObjectWatcher {
    /// Keeps the ports in the cache current. `namespace` is that of Neap.
    pub async fn watch_namespace_ports(self, namespace: String) {
        let api = Api::<ConfigMap>::namespaced(self.client.clone(), &namespace);
        let mut watch = self.watch_of(api, NamespacePorts::CONFIG_MAP, None);
        watch.object_name = Some(NamespacePorts::CONFIG_MAP);
        self.run(watch, Handler(self.cache.clone())).await;
    }
}

struct Handler(Arc<ClusterCache>);

impl WatchHandler for Handler {
    type Object = ConfigMap;
    type Key = ();

    fn apply(&mut self, config_map: ConfigMap) -> Option<()> {
        let data = config_map.data.unwrap_or_default();
        let text = data.get(NamespacePorts::KEY).map_or("", String::as_str);
        let version = config_map.metadata.resource_version;
        self.0
            .set_namespace_ports(NamespacePorts::parse(text, version));
        Some(())
    }

    fn remove(&mut self, _: ConfigMap) {
        self.0.set_namespace_ports(NamespacePorts::default());
    }

    fn list_completed(&mut self, listed: &HashSet<()>) {
        if listed.is_empty() {
            self.0.set_namespace_ports(NamespacePorts::default());
        }
    }
}

//! Watches the names and labels of nodes.

use std::collections::{BTreeMap, HashSet};

use k8s_openapi::api::core::v1::Node;
use kube::api::PartialObjectMeta;
use kube::{Api, ResourceExt};
use neap_cluster::Labels;
use neap_units::NodeName;
use tokio::sync::watch;

use crate::{ObjectWatcher, WatchHandler};

/// The labels of all nodes.
pub type NodeLabels = BTreeMap<NodeName, Labels>;

impl ObjectWatcher {
    /// Watches only the metadata of nodes.
    pub async fn watch_node_labels(self, nodes: watch::Sender<NodeLabels>) {
        let watch = self.watch_of(Api::all(self.client.clone()), "node labels", None);
        self.run(watch, Handler(nodes)).await;
    }
}

struct Handler(watch::Sender<NodeLabels>);

impl WatchHandler for Handler {
    type Object = PartialObjectMeta<Node>;
    type Key = NodeName;

    fn apply(&mut self, node: Self::Object) -> Option<NodeName> {
        let name = NodeName::new(&node.name_any()).ok()?;
        let labels = node.metadata.labels.into_iter().flatten().collect();
        self.0
            .send_modify(|all| drop(all.insert(name.clone(), labels)));
        Some(name)
    }

    fn remove(&mut self, node: Self::Object) {
        if let Ok(name) = NodeName::new(&node.name_any()) {
            self.0.send_modify(|all| drop(all.remove(&name)));
        }
    }

    fn list_completed(&mut self, listed: &HashSet<NodeName>) {
        self.0
            .send_modify(|all| all.retain(|name, _| listed.contains(name)));
    }
}

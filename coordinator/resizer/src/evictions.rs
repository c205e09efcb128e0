//! Notices that a node autoscaler evicts shrunken pods.
//!
//! It removes a node whose pods fit elsewhere. Their replacements have the size of the template, and may need a new node.
//! If they shrank there too, that would never end. So the first such eviction stops the shrinking, even if its replacement
//! starts at once: that may have taken the room of a placeholder, or of another workload's pod.

use neap_api::validate::is_object_name;
use neap_cluster::partial::REMOVED_BY_AUTOSCALER;
use neap_cluster::{Container, PodInfo, PodOwner};
use neap_kube::KubeStatusWriter;
use neap_units::NodeName;
use serde_json::Value;

use crate::fields::items;
use crate::status::{Condition, SHRINKING_STOPPED};
use crate::vpa::Vpa;

/// A new leader reads this reason from the status.
const NODE_AUTOSCALER: &str = "NodeAutoscaler";

/// Returns the node of a pod that is being evicted, if its replacement will need more room on another node.
pub(crate) fn drained_node(pod: &PodInfo) -> Option<NodeName> {
    let may_be_shrunken = |container: &Container| {
        container.recorded_requests.is_none_or(|original| {
            container.requests.cpu < original.cpu || container.requests.memory < original.memory
        })
    };
    let counts = pod.is_evicted_after_resize()
        && pod.owner != Some(PodOwner::DaemonSet)
        && pod.spec.long_running().any(may_be_shrunken);
    // The name becomes part of a path.
    pod.node
        .clone()
        .filter(|node| counts && is_object_name(node.as_str()))
}

/// The evictions of one target.
#[derive(Debug, Default)]
pub(crate) struct Evictions {
    /// The last [`drained_node`], until it is known who drains it.
    unchecked: Option<NodeName>,
    /// The UID of the object that is stopped. Writing its status may take several attempts.
    stopped: Option<String>,
}

impl Evictions {
    pub(crate) fn note(&mut self, node: NodeName) {
        self.unchecked = Some(node);
    }

    /// Returns the condition `ShrinkingStopped`, if it holds.
    pub(crate) async fn check(&mut self, api: &KubeStatusWriter, vpa: &Vpa) -> Option<Condition> {
        let stopped = Condition::new(
            SHRINKING_STOPPED,
            true,
            NODE_AUTOSCALER,
            "a node autoscaler has evicted a pod that was smaller than its template, so no pod shrinks below the template any more; \
             change the template with neap size --patch, or recreate the VerticalPodAutoscaler to try again",
        );
        let unchecked = self.unchecked.take();
        if vpa.status.has(&stopped) || self.stopped.as_ref() == Some(&vpa.uid) {
            return Some(stopped);
        }
        let name = unchecked?;
        match api.get(&format!("/api/v1/nodes/{name}")).await {
            Ok(Some(node)) if !is_removed_by_autoscaler(&node) => None,
            // A node can be gone within seconds of its last eviction.
            Ok(_) => {
                self.stopped = Some(vpa.uid.clone());
                Some(stopped)
            }
            Err(error) => {
                let message = format!(
                    "cannot read node {name}, from which a shrunken pod was evicted: {error}"
                );
                self.note(name);
                Some(Condition::new(
                    SHRINKING_STOPPED,
                    true,
                    "NodeUnreadable",
                    &message,
                ))
            }
        }
    }
}

fn is_removed_by_autoscaler(node: &Value) -> bool {
    items(&node["spec"]["taints"])
        .filter_map(|taint| taint["key"].as_str())
        .any(|key| REMOVED_BY_AUTOSCALER.contains(&key))
}

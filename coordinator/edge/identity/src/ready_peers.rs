//! Finds out whether another coordinator can serve agents.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::Api;
use neap_kube_access::coordinator_pods;

/// Checks the pods of the other coordinators.
pub(super) struct ReadyPeers {
    pods: Api<Pod>,
    /// Name of this coordinator's pod.
    own_name: String,
}

impl ReadyPeers {
    pub(super) fn new(client: kube::Client, namespace: &str, own_name: &str) -> Self {
        Self {
            pods: Api::namespaced(client, namespace),
            own_name: own_name.to_owned(),
        }
    }

    /// Returns whether another coordinator is ready, so that agents do not depend on this one. Returns `true` if the
    /// pods cannot be listed.
    pub(super) async fn exist(&self) -> bool {
        match self.pods.list(&coordinator_pods()).await {
            Ok(pods) => pods
                .iter()
                .any(|pod| pod.name_any() != self.own_name && is_ready(pod)),
            Err(error) => {
                tracing::debug!(%error, "cannot list the other coordinators");
                true
            }
        }
    }
}

fn is_ready(pod: &Pod) -> bool {
    let status = pod.status.as_ref();
    let conditions = status.and_then(|status| status.conditions.as_ref());
    conditions
        .into_iter()
        .flatten()
        .any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

//! Reads the status of pods.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};

/// Returns the status of the pod's first container, once the kubelet has reported it.
#[must_use]
pub fn first_container(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.as_ref()?.first()
}

//! Lets the API server trust the coordinators' certificates.

use neap_cluster::StatusError;
use neap_kube::KubeStatusWriter;
use serde_json::{Value, json};

use crate::{GROUP, VERSIONS};

/// Sets `caBundle` of the APIServices, unless somebody has pointed them at another Service, such as metrics-server.
pub(crate) async fn write_ca_bundle(
    api: &KubeStatusWriter,
    (namespace, name): &(String, String),
    bundle: Value,
) -> Result<(), StatusError> {
    for version in VERSIONS {
        let path = format!("/apis/apiregistration.k8s.io/v1/apiservices/{version}.{GROUP}");
        let object = api.get(&path).await?.ok_or(StatusError::NotFound)?;
        let spec = &object["spec"];
        let is_own = spec["service"]["namespace"] == *namespace && spec["service"]["name"] == *name;
        if is_own && spec["caBundle"] != bundle {
            api.patch(&path, json!({"spec": {"caBundle": bundle}}))
                .await?;
        }
    }
    Ok(())
}

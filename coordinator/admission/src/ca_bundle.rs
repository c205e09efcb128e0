//! Lets the API server trust the webhook's certificate.

use std::time::Duration;

use k8s_openapi::ByteString;
use neap_cluster::StatusError;
use neap_identity::Identity;
use neap_kube::KubeStatusWriter;
use serde_json::json;

const PATH: &str =
    "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/neap-admission";

/// Interval at which the configuration is read. A tool that installs the chart may have replaced it.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Keeps the coordinators' authorities in the webhook's configuration, until it is dropped. A new authority is trusted long
/// before it signs a certificate.
pub async fn publish_ca_bundle(api: KubeStatusWriter, identity: &Identity) {
    let mut certificates = identity.peer_tls();
    loop {
        let bundle = certificates.borrow_and_update().ca.clone();
        let pause = match write_if_different(&api, bundle).await {
            Ok(()) => CHECK_INTERVAL,
            Err(error) => {
                tracing::warn!(%error, "cannot set the authority of the admission webhook; retrying");
                RETRY_INTERVAL
            }
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            Ok(()) = certificates.changed() => {}
        }
    }
}

async fn write_if_different(api: &KubeStatusWriter, bundle: String) -> Result<(), StatusError> {
    let configuration = api.get(PATH).await?.ok_or(StatusError::NotFound)?;
    let bundle = json!(ByteString(bundle.into_bytes()));
    let mut webhooks = configuration["webhooks"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    if webhooks
        .iter()
        .all(|webhook| webhook["clientConfig"]["caBundle"] == bundle)
    {
        return Ok(());
    }
    for webhook in &mut webhooks {
        *webhook = json!({"name": webhook["name"], "clientConfig": {"caBundle": bundle}});
    }
    let applied = json!({"apiVersion": configuration["apiVersion"], "kind": configuration["kind"], "webhooks": webhooks});
    api.apply(PATH, applied).await.map(drop)
}

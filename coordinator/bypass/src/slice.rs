//! The EndpointSlice of the Service `NAME-bypass`.

use std::net::SocketAddr;
use std::sync::Arc;

use neap_api::http::RouteId;
use neap_cluster::{EventRecord, EventSeverity, RouteEntry, StatusError};
use neap_kube::KubeStatusWriter;
use neap_units::ObjectKey;
use serde_json::{Value, json};

use crate::path::Path;

/// The API server accepts no more in one EndpointSlice.
pub(crate) const MAX_ENDPOINTS: usize = 1_000;

/// Returns the Service of a route. The chart's admission policy keeps Neap away from Services with other names.
pub(crate) fn service_of(route: &RouteId) -> ObjectKey {
    ObjectKey::new(
        route.object.namespace.clone(),
        format!("{}-bypass", route.object.name),
    )
}

/// Returns the path of the EndpointSlice in the API.
fn url_path(route: &RouteId) -> String {
    let ObjectKey { namespace, name } = service_of(route);
    format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices/{name}-neap")
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Slice {
    pub(crate) path: Path,
    /// Name of the Service's port.
    pub(crate) port_name: Option<Arc<str>>,
    /// At least one. All have the same port.
    pub(crate) addresses: Vec<SocketAddr>,
}

impl Slice {
    /// Writes the EndpointSlice. Kubernetes deletes it with the route.
    pub(crate) async fn apply(
        &self,
        api: &KubeStatusWriter,
        id: &RouteId,
        route: &RouteEntry,
    ) -> Result<(), StatusError> {
        let service = service_of(id).name;
        let endpoint = |address: &SocketAddr| json!({"addresses": [address.ip()], "conditions": {"ready": true}});
        let path = match self.path {
            Path::Interceptors => "interceptors",
            Path::Pods => "pods",
        };
        let first = self.addresses.first();
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {
                "name": format!("{service}-neap"),
                "labels": {
                    "kubernetes.io/service-name": &*service,
                    "endpointslice.kubernetes.io/managed-by": "neap.dev",
                    "neap.dev/path": path,
                },
                "ownerReferences": route.object.owner_reference().as_slice(),
            },
            "addressType": if first.is_some_and(SocketAddr::is_ipv6) { "IPv6" } else { "IPv4" },
            "ports": [{"name": self.port_name.as_deref().unwrap_or_default(), "port": first.map(SocketAddr::port)}],
            "endpoints": self.addresses.iter().map(endpoint).collect::<Value>(),
        });
        api.apply(&url_path(id), slice).await.map(drop)
    }
}

/// Shows in an Event why the interceptors stay in the path of a route.
pub(crate) async fn report_problem(
    api: &KubeStatusWriter,
    id: &RouteId,
    route: &RouteEntry,
    problem: String,
) {
    tracing::warn!(route = %id, problem, "cannot bypass the interceptors");
    let owner = route.object.owner_reference().unwrap_or_default();
    let event = EventRecord {
        regarding: id.object.clone(),
        uid: owner.uid,
        severity: EventSeverity::Warning,
        reason: "BypassFailed".into(),
        note: problem,
    };
    if let Err(error) = api
        .create_event_about(&owner.api_version, &owner.kind, &event)
        .await
    {
        tracing::debug!(route = %id, %error, "cannot create an event");
    }
}

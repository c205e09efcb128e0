//! Finds the namespace of KEDA's operator.
//!
//! KEDA serves external metrics, so the APIService of that API refers to a Service in KEDA's namespace. Unlike a Lease, an
//! APIService has no namespace: only administrators of the cluster can write it.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{OptionFuture, join};
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::api::Api;
use neap_cluster::ObjectKind;
use neap_kube_access::{ObjectWatcher, WatchError, WatchHandler};
use neap_units::clock::BootTime;

use super::keda_lease::{KedaLeases, LeaseHandler, LeaseScope};
use super::keda_pods::PodHandler;
use super::sync_progress::SyncProgress;

/// Name of the APIService of external metrics.
pub(super) const EXTERNAL_METRICS: &str = "v1beta1.external.metrics.k8s.io";
/// Default name of the operator's Deployment.
const DEFAULT_NAME: &str = "keda-operator";
/// KEDA's chart names the Service of external metrics after the operator, with this suffix.
const SERVICE_SUFFIX: &str = "-metrics-apiserver";

/// A silent watch must be noticed before KEDA's Lease seems to have expired, which takes 30 s.
const MAX_LEASE_AGE: Duration = Duration::from_secs(20);

/// A KEDA operator that serves the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KedaOperator {
    pub(super) namespace: Arc<str>,
    /// Name of its Deployment.
    name: Arc<str>,
}

impl KedaOperator {
    /// Returns an operator with the default name.
    pub(super) fn in_namespace(namespace: Arc<str>) -> Self {
        let name = DEFAULT_NAME.into();
        Self { namespace, name }
    }

    /// Returns the operator to which an APIService belongs, or `None` if another adapter serves the API.
    fn of_api_service(api_service: &APIService) -> Option<Self> {
        let service = api_service.spec.as_ref()?.service.as_ref()?;
        let name = service.name.as_deref()?.strip_suffix(SERVICE_SUFFIX)?;
        // In KEDA's manifests for kubectl, the Service is named keda-metrics-apiserver.
        let name = if name == "keda" { DEFAULT_NAME } else { name };
        Some(Self {
            namespace: service.namespace.as_deref()?.into(),
            name: name.into(),
        })
    }

    /// Returns whether the holder of a Lease is a pod of the operator. The holder is the name of the pod, followed by a
    /// random part.
    pub(super) fn is_pod(&self, holder: &str) -> bool {
        let rest = holder.strip_prefix(&*self.name);
        rest.is_some_and(|rest| rest.starts_with('-'))
    }
}

/// Whether and where KEDA is installed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) enum KedaInstallation {
    /// Not read yet, or it cannot be read.
    #[default]
    Unknown,
    /// KEDA is not installed.
    Missing,
    Found(KedaOperator),
}

/// Handles the APIService of external metrics.
pub(super) struct ApiServiceHandler {
    pub(super) leases: Arc<KedaLeases>,
    pub(super) progress: SyncProgress,
}

impl WatchHandler for ApiServiceHandler {
    type Object = APIService;
    type Key = ();

    fn apply(&mut self, api_service: APIService) -> Option<()> {
        let operator = KedaOperator::of_api_service(&api_service)?;
        self.leases
            .set_installation(KedaInstallation::Found(operator));
        Some(())
    }

    /// Does nothing: while KEDA is being uninstalled, its operator outlives the APIService.
    fn remove(&mut self, _: APIService) {}

    fn list_completed(&mut self, listed: &HashSet<()>) {
        let is_unknown = *self.leases.installation().borrow() == KedaInstallation::Unknown;
        if listed.is_empty() && is_unknown {
            self.leases.set_installation(KedaInstallation::Missing);
        }
        // Published before the kind counts as synced, so that a synced cache never lacks a running KEDA.
        self.leases.publish();
        self.progress.list_completed();
    }

    fn succeeded(&mut self) {
        self.progress.succeeded();
    }

    fn failed(&mut self, since: BootTime, error: &WatchError) {
        self.progress.failed(since, error);
    }
}

/// Watches the Leases in KEDA's namespace until `watcher` stops, and with `watches_pods` its pods. Starts again if KEDA
/// moves to another namespace.
pub(super) async fn watch_operator_leases(
    watcher: ObjectWatcher,
    leases: Arc<KedaLeases>,
    mut progress: Option<SyncProgress>,
    watches_pods: bool,
) {
    let mut installation = leases.installation();
    loop {
        let current = installation.borrow_and_update().clone();
        let watching = async {
            let KedaInstallation::Found(operator) = current else {
                return std::future::pending().await;
            };
            let api = Api::namespaced(watcher.client.clone(), &operator.namespace);
            let namespace = Some(operator.namespace.clone());
            let mut watch = watcher.watch_of(api, ObjectKind::KedaLease.name(), namespace);
            watch.max_age = MAX_LEASE_AGE;
            let pods = watches_pods.then(|| {
                Box::pin(watch_pods(
                    &watcher,
                    leases.clone(),
                    operator.namespace.clone(),
                ))
            });
            let scope = LeaseScope::OperatorNamespace(operator);
            let handler = LeaseHandler::new(leases.clone(), scope, progress.take());
            join(watcher.run(watch, handler), OptionFuture::from(pods)).await;
        };
        tokio::select! {
            // Ends only when the watcher stops.
            () = watching => return,
            () = watcher.stop.cancelled() => return,
            // Fails only without a sender, and `leases` owns it.
            _ = installation.changed() => {}
        }
    }
}

async fn watch_pods(watcher: &ObjectWatcher, leases: Arc<KedaLeases>, namespace: Arc<str>) {
    let api = Api::namespaced(watcher.client.clone(), &namespace);
    let mut watch = watcher.watch_of(api, "pods (KEDA)", Some(namespace));
    watch.max_age = MAX_LEASE_AGE;
    watcher.run(watch, PodHandler::new(leases)).await;
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn operator(service: &str) -> Option<KedaOperator> {
        let api_service = json!({"metadata": {}, "spec": {"groupPriorityMinimum": 100, "versionPriority": 100,
            "service": {"name": service, "namespace": "scaling"}}});
        KedaOperator::of_api_service(&serde_json::from_value(api_service).unwrap())
    }

    #[test]
    fn the_api_service_shows_the_namespace_and_the_pods_of_the_operator() {
        for (service, holder) in [
            ("keda-operator-metrics-apiserver", "keda-operator-7f-x_1"),
            ("keda-metrics-apiserver", "keda-operator-7f-x_1"),
            ("scaler-metrics-apiserver", "scaler-7f-x_1"),
        ] {
            let operator = operator(service).unwrap();
            assert_eq!(&*operator.namespace, "scaling");
            assert!(operator.is_pod(holder), "{service}");
            assert!(!operator.is_pod("keda-add-ons-http-operator-7f-x_1"));
        }
        assert_eq!(operator("datadog-cluster-agent-metrics-api"), None);
    }
}

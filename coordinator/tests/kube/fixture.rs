//! A namespace on a real API server, and a cache that watches the cluster.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Client;
use kube::api::{Api, Patch, PatchParams, PostParams};
use neap_api::ScaledObject;
use neap_cluster::{ClusterCache, ObjectSource, TargetState};
use neap_consensus::{LeaderId, NodeId};
use neap_control::ApiClient;
use neap_control::testing::held_lease;
use neap_kube::{KubeScaler, KubeSource, infer_client};
use neap_kube_access::{Discovery, Scope};
use neap_units::clock::{Clock, SystemClock};
use neap_units::{ObjectKey, TargetRef};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Timeout of each wait.
const DEADLINE: Duration = Duration::from_secs(120);

pub(crate) struct Fixture {
    pub(crate) client: Client,
    pub(crate) namespace: String,
    pub(crate) clock: Arc<dyn Clock>,
    discovery: Arc<Discovery>,
    pub(crate) cache: Arc<ClusterCache>,
    _stop: DropGuard,
}

/// Creates the namespace and the CRDs on the API server of KUBECONFIG, and waits until the cache is synced.
pub(crate) async fn fixture(namespace: &str) -> Fixture {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let client = infer_client("kube-test").await.expect("KUBECONFIG is set");
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    create::<Namespace>(
        &Api::all(client.clone()),
        json!({"metadata": {"name": namespace}}),
    )
    .await;
    for definition in neap_api::crd::all() {
        apply_definition(&client, serde_json::to_value(definition).unwrap()).await;
    }
    let discovery = Arc::new(Discovery::new(client.clone(), clock.clone()));
    let scope = Scope::Cluster;
    let (cache, stop) = start_cache(&client, scope, None, &discovery, &clock).await;
    Fixture {
        client,
        namespace: namespace.to_owned(),
        clock,
        discovery,
        cache,
        _stop: stop,
    }
}

/// Starts a cache of the objects in `scope`, with KEDA in `keda_namespace`. It stops when the guard is dropped.
async fn start_cache(
    client: &Client,
    scope: Scope,
    keda_namespace: Option<&str>,
    discovery: &Arc<Discovery>,
    clock: &Arc<dyn Clock>,
) -> (Arc<ClusterCache>, DropGuard) {
    let source = KubeSource {
        client: client.clone(),
        scope,
        keda_namespace: keda_namespace.map(Into::into),
        takes_over_unwatched: false,
        own_namespace: "neap".into(),
        has_routes: false,
        watches_secrets: false,
        resizes: false,
        discovery: discovery.clone(),
        clock: clock.clone(),
    };
    let (cache, stop) = (Arc::new(ClusterCache::new()), CancellationToken::new());
    tokio::spawn(Arc::new(source).run(cache.clone(), stop.clone()));
    tokio::time::timeout(DEADLINE, cache.wait_until_synced())
        .await
        .expect("the cache is synced");
    (cache, stop.drop_guard())
}

pub(crate) async fn apply_definition(client: &Client, definition: Value) {
    let api: Api<CustomResourceDefinition> = Api::all(client.clone());
    let name = definition["metadata"]["name"].as_str().unwrap().to_owned();
    let params = PatchParams::apply("kube-test").force();
    api.patch(&name, &params, &Patch::Apply(definition))
        .await
        .unwrap();
    wait_for("the definition is established", || async {
        let conditions = api
            .get(&name)
            .await
            .unwrap()
            .status
            .unwrap_or_default()
            .conditions
            .unwrap_or_default();
        conditions
            .iter()
            .any(|c| c.type_ == "Established" && c.status == "True")
            .then_some(())
    })
    .await;
}

/// Waits until `check` returns a value. `expected` is the message of the panic if it never does.
pub(crate) async fn wait_for<T, F: Future<Output = Option<T>>>(
    expected: &str,
    check: impl Fn() -> F,
) -> T {
    let polling = async {
        loop {
            if let Some(value) = check().await {
                return value;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(DEADLINE, polling)
        .await
        .unwrap_or_else(|_| panic!("timed out: {expected}"))
}

pub(crate) async fn create<K>(api: &Api<K>, object: Value) -> K
where
    K: Clone + DeserializeOwned + serde::Serialize + std::fmt::Debug,
{
    let object: K = serde_json::from_value(object).unwrap();
    api.create(&PostParams::default(), &object).await.unwrap()
}

impl Fixture {
    pub(crate) fn api<K>(&self) -> Api<K>
    where
        K: kube::Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub(crate) fn target(&self, api_version: &str, kind: &str, name: &str) -> TargetRef {
        TargetRef::new(&self.namespace, api_version, kind, name)
    }

    pub(crate) fn key(&self, name: &str) -> ObjectKey {
        ObjectKey::new(self.namespace.as_str(), name)
    }

    pub(crate) async fn deployment(&self, name: &str, replicas: i32) -> Deployment {
        let pod = json!({"metadata": {"labels": {"app": name}}, "spec": {"terminationGracePeriodSeconds": 0,
            "containers": [{"name": "app", "image": "localhost/pause:1", "imagePullPolicy": "Never",
                            "ports": [{"containerPort": 8080}], "resources": {"requests": {"cpu": "10m"}}}]}});
        create(
            &self.api(),
            json!({"metadata": {"name": name}, "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": pod}}),
        )
        .await
    }

    pub(crate) async fn scaled_object(&self, name: &str, target: Value) -> ScaledObject {
        create(
            &self.api(),
            json!({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": {"name": name},
                   "spec": {"scaleTargetRef": target, "triggers": [
                       {"type": "cron", "metadata": {"timezone": "UTC", "start": "0 0 * * *", "end": "1 0 * * *", "desiredReplicas": "2"}}]}}),
        )
        .await
    }

    /// Waits until `check` returns a value for the cache.
    pub(crate) async fn until<T>(
        &self,
        expected: &str,
        check: impl Fn(&ClusterCache) -> Option<T>,
    ) -> T {
        wait_for(expected, || std::future::ready(check(&self.cache))).await
    }

    pub(crate) fn replicas(&self, target: &TargetRef) -> Option<i32> {
        match self.cache.target(target) {
            TargetState::Found(facts) => Some(facts.replicas),
            _ => None,
        }
    }

    /// Returns the field manager, other than Neap, that last set the replicas.
    pub(crate) fn last_writer(&self, target: &TargetRef) -> Option<Arc<str>> {
        match self.cache.target(target) {
            TargetState::Found(facts) => facts.last_writer.clone(),
            _ => None,
        }
    }

    /// Starts another cache.
    pub(crate) async fn start_cache(
        &self,
        scope: Scope,
        keda_namespace: Option<&str>,
    ) -> (Arc<ClusterCache>, DropGuard) {
        start_cache(
            &self.client,
            scope,
            keda_namespace,
            &self.discovery,
            &self.clock,
        )
        .await
    }

    pub(crate) fn scaler(&self) -> KubeScaler {
        KubeScaler::new(
            self.client.clone(),
            self.discovery.clone(),
            self.clock.clone(),
            "kube-test",
        )
    }

    pub(crate) fn status_writer(&self) -> ApiClient {
        ApiClient::new(
            self.client.clone(),
            self.clock.clone(),
            "kube-test",
            held_lease(),
        )
    }
}

pub(crate) fn leader() -> LeaderId {
    LeaderId {
        term: 7,
        node: NodeId(1),
    }
}

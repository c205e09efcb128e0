//! Tests the remover against a fake API server.

use http::Method;
use kube::Client;
use neap_cluster::{ClusterCache, KedaPresence};
use neap_control::testing::{FakeLease, held_lease};
use neap_fakes::ApiServer;
use neap_kube_access::Scope;
use neap_units::clock::SystemClock;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::*;

const JOBS: &str = "/apis/keda.sh/v1alpha1/scaledjobs";
const AUTHENTICATIONS: &str = "/apis/keda.sh/v1alpha1/triggerauthentications";
const JOB_DEFINITION: &str =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/scaledjobs.keda.sh";

fn path(resource: &str, namespace: &str, name: &str) -> String {
    format!("/apis/keda.sh/v1alpha1/namespaces/{namespace}/{resource}/{name}")
}

fn deleted(namespace: &str, name: &str) -> Value {
    json!({"apiVersion": "keda.sh/v1alpha1", "metadata": {
        "name": name, "namespace": namespace, "resourceVersion": "7", "finalizers": [FINALIZER],
        "deletionTimestamp": "2026-11-22T10:00:00Z"}})
}

/// Adds objects to a collection, and accepts changes of them.
fn add(api: &ApiServer, collection: &str, objects: &[Value]) {
    let resource = collection.rsplit('/').next().unwrap();
    for object in objects {
        let text = |field: &str| object["metadata"][field].as_str().unwrap();
        let path = path(resource, text("namespace"), text("name"));
        api.get(&path, object.clone());
        api.handle(Method::PATCH, &path, |_| (200, Vec::new(), json!({})));
    }
    api.watch(collection, objects.to_vec());
}

/// Runs a remover while KEDA is absent, except in `keda_namespaces`.
fn start(client: Client, keda_namespaces: &[&str]) -> tokio::task::JoinHandle<()> {
    let cache = Arc::new(ClusterCache::new());
    cache.set_keda_presence(KedaPresence::Absent);
    cache.set_keda_namespaces(
        keda_namespaces
            .iter()
            .map(|name| Arc::from(*name))
            .collect(),
    );
    let api = ApiClient::new(
        client.clone(),
        Arc::new(SystemClock),
        "neap-0",
        held_lease(),
    );
    let watcher = ObjectWatcher {
        client,
        scope: Scope::Cluster,
        cache,
        clock: Arc::new(SystemClock),
        stop: CancellationToken::new(),
    };
    let control = FakeLease::default().control(Arc::new(SystemClock));
    tokio::spawn(FinalizerRemover::new(watcher, api).run(control))
}

#[tokio::test]
async fn deleted_objects_are_released_once_keda_is_gone() {
    let (api, client) = ApiServer::new();
    add(&api, JOBS, &[deleted("shop", "a"), deleted("shop", "b")]);
    let running = start(client, &[]);
    for name in ["a", "b"] {
        let path = path("scaledjobs", "shop", name);
        // The object is read before it is changed.
        api.asked(&path, 2).await;
        let finalizers = &api.last(&path).body["metadata"]["finalizers"];
        assert_eq!(*finalizers, json!([]));
    }
    assert_eq!(api.count(JOB_DEFINITION), 1, "once for all objects");
    running.abort();
}

#[tokio::test]
async fn odd_managed_fields_keep_no_object() {
    let (api, client) = ApiServer::new();
    let mut odd = deleted("tenant", "odd");
    odd["metadata"]["managedFields"] = json!([{"time": "9999-12-31T23:59:59Z"}]);
    add(&api, AUTHENTICATIONS, &[odd, deleted("shop", "login")]);
    let running = start(client, &[]);
    for (namespace, name) in [("shop", "login"), ("tenant", "odd")] {
        let path = path("triggerauthentications", namespace, name);
        api.asked(&path, 2).await;
    }
    running.abort();
}

#[tokio::test]
async fn a_keda_that_serves_one_namespace_keeps_its_objects() {
    let (api, client) = ApiServer::new();
    let jobs = [deleted("own-keda", "import"), deleted("shop", "import")];
    add(&api, JOBS, &jobs);
    let running = start(client, &["own-keda"]);
    // The namespaces start in the order of their names.
    api.asked(&path("scaledjobs", "shop", "import"), 2).await;
    assert_eq!(api.count(&path("scaledjobs", "own-keda", "import")), 0);
    running.abort();
}

//! Tests of `neap migrate` against a fake API server.

use http::Method;
use kube::Client;
use neap_fakes::{ApiServer, status};
use neap_reporting::answers::TargetSummary;
use serde_json::{Value, json};

use super::backup::Backup;
use super::command::check;
use super::release::tests::{definition, stored};
use super::restore::restore;

const DEFINITION: &str =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/scaledobjects.keda.sh";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const API_SERVICE: &str =
    "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io";
const OBJECTS: &str = "/apis/keda.sh/v1alpha1/scaledobjects";
const OBJECTS_IN_SHOP: &str = "/apis/keda.sh/v1alpha1/namespaces/shop/scaledobjects";

fn live_definition() -> Value {
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "scaledobjects.keda.sh", "uid": "u", "resourceVersion": "3", "annotations": {
            "meta.helm.sh/release-name": "keda", "meta.helm.sh/release-namespace": "keda",
            // Has no effect, because the stored manifest does not contain it.
            "helm.sh/resource-policy": "keep"}},
        "spec": {"group": "keda.sh", "names": {"kind": "ScaledObject", "plural": "scaledobjects"},
            "versions": [{"name": "v1alpha1", "storage": true}]},
        "status": {"storedVersions": ["v1alpha1"]}})
}

fn object(metadata: Value) -> Value {
    let mut object = json!({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject",
        "metadata": {"name": "web", "namespace": "shop", "uid": "u-web", "resourceVersion": "8",
            "finalizers": ["finalizer.keda.sh"], "labels": {"team": "a"}},
        "spec": {"scaleTargetRef": {"name": "web"}, "triggers": []},
        "status": {"originalReplicaCount": 2}});
    for (field, value) in metadata.as_object().unwrap() {
        object["metadata"][field] = value.clone();
    }
    object
}

fn list(items: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "List", "metadata": {"resourceVersion": "9"}, "items": items})
}

/// Serves a cluster with one ScaledObject and a KEDA whose release has `manifest`.
fn cluster(manifest: &str) -> (ApiServer, Client) {
    let (server, client) = ApiServer::new();
    server.get(DEFINITION, live_definition());
    server.get(OBJECTS, list(json!([object(json!({}))])));
    let revision = |version: &str, manifest: &str| {
        json!({"metadata": {"name": format!("sh.helm.release.v1.keda.v{version}"), "labels": {"version": version}},
            "data": {"release": stored(manifest)}})
    };
    // The first revision kept the definitions.
    let kept = definition("x.keda.sh", "    helm.sh/resource-policy: keep\n");
    let revisions = json!([revision("9", &kept), revision("10", manifest)]);
    server.get("/api/v1/namespaces/keda/secrets", list(revisions));
    (server, client)
}

async fn check_with(
    client: &Client,
    file: &std::path::Path,
    fault: Option<&str>,
) -> (String, String) {
    let target = TargetSummary {
        namespace: "shop".to_owned(),
        name: "web".to_owned(),
        fault: fault.map(str::to_owned),
        ..TargetSummary::default()
    };
    let mut out = Vec::new();
    let error = check(client, file, Ok(vec![target]), &mut out).await.err();
    let error = error.map(|error| error.to_string()).unwrap_or_default();
    (String::from_utf8(out).unwrap(), error)
}

#[tokio::test]
async fn a_cluster_is_ready_once_the_stored_manifest_keeps_the_definitions() {
    let folder = tempfile::tempdir().unwrap();
    let (_, client) = cluster(&definition("scaledobjects.keda.sh", ""));
    let file = folder.path().join("first.json");
    let (out, error) = check_with(&client, &file, None).await;
    assert!(error.contains("would delete these definitions") && error.contains("not ready"));
    assert!(
        out.contains("helm upgrade keda kedacore/keda -n keda --version 2.21.1"),
        "{out}"
    );

    let kept = definition(
        "scaledobjects.keda.sh",
        "    helm.sh/resource-policy: keep\n",
    );
    let (_, client) = cluster(&kept);
    let (_, error) = check_with(&client, &file, None).await;
    assert!(
        error.contains("first.json"),
        "a file is never replaced: {error}"
    );
    let (out, error) = check_with(&client, &folder.path().join("second.json"), None).await;
    assert_eq!(error, "");
    assert!(
        out.contains("Ready") && out.contains("helm uninstall keda -n keda"),
        "{out}"
    );

    let third = folder.path().join("third.json");
    let (_, error) = check_with(&client, &third, Some("kafka is not supported")).await;
    assert!(
        error.contains("shop/web: Neap cannot scale it: kafka"),
        "{error}"
    );
}

#[tokio::test]
async fn an_object_that_cannot_be_decoded_does_not_prevent_saving_the_others() {
    let folder = tempfile::tempdir().unwrap();
    let (server, client) = cluster("");
    let odd = object(
        json!({"name": "odd", "managedFields": [{"manager": "a", "time": "9999-12-31T23:59:59Z"}]}),
    );
    let mut deep = object(json!({"name": "deep"}));
    deep["status"] = (0..200).fold(json!({}), |inner, _| json!({ "a": inner }));
    let objects = json!([odd, deep, object(json!({}))]);
    server.get(OBJECTS, list(objects));
    let file = folder.path().join("keda.json");
    let (_, error) = check_with(&client, &file, None).await;
    assert!(
        error.contains("not saved: ScaledObject shop/deep cannot be decoded: recursion limit"),
        "{error}"
    );
    let saved = Backup::load(&file).unwrap().objects;
    let names: Vec<_> = saved
        .into_iter()
        .map(|object| object.metadata.name)
        .collect();
    assert_eq!(names, [Some("odd".to_owned()), Some("web".to_owned())]);
}

#[tokio::test]
async fn a_cloud_event_source_is_saved_and_moves_to_neap() {
    let folder = tempfile::tempdir().unwrap();
    let (server, client) = cluster("");
    let mut definition = live_definition();
    definition["spec"]["group"] = json!("eventing.keda.sh");
    definition["spec"]["names"] =
        json!({"kind": "CloudEventSource", "plural": "cloudeventsources"});
    let name = "cloudeventsources.eventing.keda.sh";
    server.get(&format!("{DEFINITIONS}/{name}"), definition);
    let source = json!({"metadata": {"name": "events", "namespace": "shop"}, "spec": {}});
    server.get(
        "/apis/eventing.keda.sh/v1alpha1/cloudeventsources",
        list(json!([source])),
    );
    let (_, error) = check_with(&client, &folder.path().join("keda.json"), None).await;
    assert!(!error.contains("shop/events"), "{error}");
    let saved = Backup::load(&folder.path().join("keda.json"))
        .unwrap()
        .objects;
    assert!(
        saved
            .iter()
            .any(|object| object.metadata.name.as_deref() == Some("events"))
    );
}

#[tokio::test]
async fn the_release_of_another_metrics_adapter_is_not_removed() {
    let folder = tempfile::tempdir().unwrap();
    let kept = definition(
        "scaledobjects.keda.sh",
        "    helm.sh/resource-policy: keep\n",
    );
    let (server, client) = cluster(&kept);
    let api_service = json!({"metadata": {"name": "v1beta1.external.metrics.k8s.io", "annotations": {
            "meta.helm.sh/release-name": "datadog", "meta.helm.sh/release-namespace": "datadog"}},
        "spec": {"groupPriorityMinimum": 100, "versionPriority": 100,
            "service": {"name": "datadog-cluster-agent-metrics-api", "namespace": "datadog"}}});
    server.get(API_SERVICE, api_service);
    let (out, error) = check_with(&client, &folder.path().join("keda.json"), None).await;
    assert_eq!(error, "");
    assert!(
        out.contains("helm uninstall keda") && !out.contains("datadog"),
        "{out}"
    );
}

#[tokio::test]
async fn a_definition_that_is_being_deleted_is_reported_although_its_release_is_gone() {
    let folder = tempfile::tempdir().unwrap();
    let (server, client) = cluster("");
    let mut terminating = live_definition();
    terminating["metadata"]["deletionTimestamp"] = json!("2026-11-22T10:00:00Z");
    server.get(DEFINITION, terminating);
    server.get("/api/v1/namespaces/keda/secrets", list(json!([])));
    let (_, error) = check_with(&client, &folder.path().join("left.json"), None).await;
    assert!(
        error.contains("run neap migrate restore") && error.contains("uninstalled already"),
        "{error}"
    );
}

#[tokio::test]
async fn objects_of_a_definition_that_is_being_deleted_are_released_and_recreated() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keda.json");
    let (server, client) = cluster("");
    check_with(&client, &file, None).await;
    let backup = Backup::load(&file).unwrap();

    let mut terminating = live_definition();
    terminating["metadata"]["deletionTimestamp"] = json!("2026-11-22T10:00:00Z");
    server.get(DEFINITION, terminating);
    let unsaved = object(json!({"name": "new"}));
    server.get(OBJECTS, list(json!([object(json!({})), unsaved])));
    let error = restore(&client, &backup, &mut Vec::new())
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("new in shop is being deleted"),
        "{error}"
    );
    assert_eq!(server.all(&Method::PATCH).len(), 0, "nothing was released");

    server.get(OBJECTS, list(json!([object(json!({}))])));
    let released = server.clone();
    let path = format!("{OBJECTS_IN_SHOP}/web");
    server.handle(Method::PATCH, &path, move |request| {
        if request.body["metadata"]["finalizers"] != json!([]) {
            return (200, Vec::new(), object(json!({})));
        }
        // The last object of the definition is gone.
        released.handle(Method::GET, DEFINITION, |_| {
            (404, Vec::new(), status(404, "NotFound", "not found"))
        });
        (200, Vec::new(), object(json!({})))
    });
    server.post(DEFINITIONS, live_definition());
    server.post(OBJECTS_IN_SHOP, object(json!({})));
    let status_path = format!("{path}/status");
    server.fail(&status_path, 503);
    restore(&client, &backup, &mut Vec::new())
        .await
        .unwrap_err();
    let created = server.last(OBJECTS_IN_SHOP).body;
    let pending = json!({"neap.dev/status-pending": "true"});
    let metadata = json!({"name": "web", "namespace": "shop", "labels": {"team": "a"}, "finalizers": [],
        "annotations": pending});
    assert_eq!(created["metadata"], metadata);

    // The second attempt restores the status of the existing object.
    server.get(DEFINITION, live_definition());
    server.handle(Method::POST, OBJECTS_IN_SHOP, |_| {
        (409, Vec::new(), status(409, "AlreadyExists", "it exists"))
    });
    server.get(&path, object(json!({"annotations": pending})));
    server.handle(Method::PATCH, &status_path, |_| {
        (200, Vec::new(), object(json!({})))
    });
    let mut out = Vec::new();
    restore(&client, &backup, &mut out).await.unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(
        out.contains("scaledobject.keda.sh/web created in shop"),
        "{out}"
    );
    let status_patch = server.last(&status_path).body;
    assert_eq!(status_patch["status"]["originalReplicaCount"], 2);
    let completed = server.last(&path).body;
    assert_eq!(
        completed,
        json!({"metadata": {"annotations": {"neap.dev/status-pending": null}}})
    );

    server.get(&path, object(json!({})));
    let mut out = Vec::new();
    restore(&client, &backup, &mut out).await.unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(out.contains("scaledobject.keda.sh/web unchanged"), "{out}");
}

//! Tests the controller against a fake API server.

use http::Method;
use neap_cluster::partial::service_info;
use neap_fakes::ApiServer;
use neap_units::ObjectKey;
use neap_units::clock::SystemClock;

use super::*;

const SCALED_OBJECT: &str = "/apis/keda.sh/v1alpha1/namespaces/shop/scaledobjects/web";
const STATUS: &str = "/apis/http.keda.sh/v1alpha1/namespaces/shop/httpscaledobjects/web/status";

fn http_scaled_object(spec: Value, metadata: Value) -> HttpScaledObject {
    let mut object = json!({
        "apiVersion": "http.keda.sh/v1alpha1", "kind": "HTTPScaledObject",
        "metadata": {"name": "web", "namespace": "shop", "uid": "u1", "generation": 4},
        "spec": {"scaleTargetRef": {"deployment": "web", "service": "web", "port": 80}},
    });
    for (part, fields) in [("spec", spec), ("metadata", metadata)] {
        for (name, value) in fields.as_object().unwrap() {
            object[part][name] = value.clone();
        }
    }
    serde_json::from_value(object).unwrap()
}

/// A controller whose API server returns objects as they were sent.
fn controller() -> (ApiServer, Arc<ClusterCache>, RouteController) {
    let (api, client) = ApiServer::new();
    for path in [SCALED_OBJECT, STATUS] {
        api.handle(Method::PATCH, path, |sent| {
            let mut object = sent.body.clone();
            if object["metadata"].is_null() {
                object = serde_json::to_value(http_scaled_object(json!({}), json!({}))).unwrap();
            }
            (200, Vec::new(), object)
        });
    }
    let cache = Arc::new(ClusterCache::new());
    let service =
        json!({"metadata": {}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}});
    let service = service_info(&serde_json::from_value(service).unwrap());
    cache.apply_service(&ObjectKey::new("shop", "web"), service);
    let writer = KubeStatusWriter::new(client, Arc::new(SystemClock), "pod");
    let controller = RouteController::new(writer, cache.clone(), Arc::new(SystemClock));
    (api, cache, controller)
}

/// Returns the condition Ready of the last written status.
fn ready_condition(api: &ApiServer) -> (String, String) {
    let condition = &api.last(STATUS).body["status"]["conditions"][0];
    let text = |field: &str| condition[field].as_str().unwrap().to_owned();
    assert_eq!(condition["observedGeneration"], 4);
    (text("status"), text("message"))
}

#[tokio::test]
async fn a_scaled_object_is_created_once_and_follows_its_http_scaled_object() {
    let (api, cache, controller) = controller();
    cache.apply_http_scaled_object(http_scaled_object(json!({}), json!({})));
    assert!(controller.write_all().await);
    let sent = api.last(SCALED_OBJECT);
    assert_eq!(sent.header("content-type"), "application/apply-patch+yaml");
    assert!(sent.query.contains("force=true"), "{}", sent.query);
    assert_eq!(sent.body["kind"], "ScaledObject");
    assert_eq!(sent.body["metadata"]["ownerReferences"][0]["uid"], "u1");
    assert_eq!(ready_condition(&api).0, "True");
    let status = &api.last(STATUS).body["status"];
    assert_eq!(status["targetWorkload"], "apps/v1/Deployment/web");
    assert_eq!(status["targetService"], "web:80");
    assert_eq!(status["ownedHosts"], json!(["*"]));

    // The add-on has added a field that does not matter.
    let mut created: ScaledObject = serde_json::from_value(sent.body).unwrap();
    let metadata = &mut created.spec.triggers[0].metadata;
    metadata.insert("scalerAddress".to_owned(), "scaler:9090".to_owned());
    cache.apply_scaled_object(created);
    let status = serde_json::from_value(status.clone()).unwrap();
    let mut unchanged = http_scaled_object(json!({}), json!({}));
    unchanged.status = Some(status);
    cache.apply_http_scaled_object(unchanged);
    assert!(controller.write_all().await);
    assert_eq!((api.count(SCALED_OBJECT), api.count(STATUS)), (1, 1));

    let paused = json!({"annotations": {"autoscaling.keda.sh/paused": "true"}});
    cache.apply_http_scaled_object(http_scaled_object(json!({}), paused));
    assert!(controller.write_all().await);
    let sent = api.last(SCALED_OBJECT).body;
    assert_eq!(
        sent["metadata"]["annotations"]["autoscaling.keda.sh/paused"],
        "true"
    );
    cache.apply_scaled_object(serde_json::from_value(sent).unwrap());
    cache.apply_http_scaled_object(http_scaled_object(json!({}), json!({})));
    assert!(controller.write_all().await);
    let sent = api.last(SCALED_OBJECT).body;
    assert!(sent["metadata"]["annotations"].is_null(), "{sent}");
}

#[tokio::test]
async fn an_object_of_somebody_else_is_not_overwritten() {
    let (api, cache, controller) = controller();
    let mut other = http_scaled_object(json!({}), json!({})).scaled_object();
    other.metadata.owner_references = None;
    cache.apply_scaled_object(other);
    cache.apply_http_scaled_object(http_scaled_object(json!({}), json!({})));
    assert!(controller.write_all().await);
    let (status, message) = ready_condition(&api);
    assert_eq!(status, "False");
    assert!(message.contains("was not created for this"), "{message}");

    let skipped = json!({"annotations": {neap_api::keys::SKIP_SCALED_OBJECT: "true"}});
    cache.apply_http_scaled_object(http_scaled_object(json!({}), skipped));
    assert!(controller.write_all().await);
    assert_eq!(ready_condition(&api).0, "True");
    assert_eq!(api.count(SCALED_OBJECT), 0);
}

#[tokio::test]
async fn invalid_fields_and_hosts_of_others_are_named_in_the_status() {
    let (api, cache, controller) = controller();
    let invalid = json!({"targetPendingRequests": 0});
    cache.apply_http_scaled_object(http_scaled_object(invalid, json!({})));
    assert!(controller.write_all().await);
    let (status, message) = ready_condition(&api);
    assert_eq!(status, "False");
    assert!(
        message.contains("spec.targetPendingRequests: 0"),
        "{message}"
    );
    assert_eq!(api.count(SCALED_OBJECT), 0);

    let host = json!({"hosts": ["example.com"]});
    let owner = json!({"namespace": "bank", "deletionTimestamp": "2026-01-01T00:00:00Z"});
    cache.apply_http_scaled_object(http_scaled_object(host.clone(), owner));
    cache.apply_http_scaled_object(http_scaled_object(host, json!({})));
    assert!(controller.write_all().await);
    let (status, message) = ready_condition(&api);
    assert_eq!(status, "False");
    assert!(
        message.starts_with("the host \"example.com\" is not allowed"),
        "{message}"
    );
    assert!(controller.write_all().await);
    assert_eq!(api.count(STATUS), 2, "the same status is written once");
}

#[tokio::test]
async fn a_deleted_service_is_named_in_the_status() {
    let (api, cache, controller) = controller();
    cache.apply_http_scaled_object(http_scaled_object(json!({}), json!({})));
    let objects = cache.watch_route_objects();
    cache.remove_service(&ObjectKey::new("shop", "web"));
    assert!(objects.has_changed().unwrap());
    assert!(controller.write_all().await);
    let (status, message) = ready_condition(&api);
    assert_eq!(status, "False");
    assert_eq!(message, "Service \"web\" does not exist");
}

//! Tests of `neap migrate namespace` against a fake API server.

use http::Method;
use kube::Client;
use neap_answers::Status;
use neap_fakes::ApiServer;
use serde_json::{Value, json};

use super::{require, to_keda, to_neap};

fn serve(server: &ApiServer, path: &str, items: &[Value]) {
    server.get(
        path,
        json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": items}),
    );
}

fn pod(watched: &str) -> Value {
    json!({"containers": [{"name": "keda-operator", "env": [{"name": "WATCH_NAMESPACE", "value": watched}]}]})
}

fn operator(namespace: &str, watched: &str) -> Value {
    json!({"metadata": {"namespace": namespace, "name": "keda-operator"},
        "spec": {"selector": {}, "template": {"spec": pod(watched)}}})
}

/// Serves ScaledObjects in `shop` and `billing`. KEDA's Deployment watches `wanted`, and its only pod `watched`.
fn cluster(takes_over: bool, wanted: &str, watched: &str) -> (ApiServer, Client) {
    let (server, client) = ApiServer::new();
    for name in ["shop", "keda"] {
        server.get(
            &format!("/api/v1/namespaces/{name}"),
            json!({"metadata": {"name": name}}),
        );
    }
    server.get(
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/scaledobjects.keda.sh",
        json!({"metadata": {"name": "scaledobjects.keda.sh"}, "spec": {"group": "keda.sh",
            "names": {"kind": "ScaledObject", "plural": "scaledobjects"}, "versions": [{"name": "v1alpha1", "storage": true}]}}),
    );
    let objects =
        ["shop", "billing"].map(|name| json!({"metadata": {"namespace": name, "name": "web"}}));
    serve(&server, "/apis/keda.sh/v1alpha1/scaledobjects", &objects);
    server.get(
        "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io",
        json!({"metadata": {}, "spec": {"groupPriorityMinimum": 100, "versionPriority": 100,
            "service": {"name": "keda-operator-metrics-apiserver", "namespace": "keda"}}}),
    );
    server.get(
        "/apis/apps/v1/namespaces/keda/deployments/keda-operator",
        operator("keda", wanted),
    );
    serve(
        &server,
        "/apis/apps/v1/deployments",
        &[operator("keda", wanted), operator("tenant", "")],
    );
    let leader = json!({"metadata": {"name": "first"}, "spec": pod(watched),
        "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    serve(&server, "/api/v1/namespaces/keda/pods", &[leader]);
    let lease =
        json!({"metadata": {"name": "operator.keda.sh"}, "spec": {"holderIdentity": "first_8f2a"}});
    serve(
        &server,
        "/apis/coordination.k8s.io/v1/namespaces/keda/leases",
        &[lease],
    );
    let container = json!({"name": "coordinator", "env": [{"name": "NEAP_TAKE_OVER_UNWATCHED", "value": takes_over.to_string()}]});
    let coordinator = json!({"metadata": {"namespace": "neap", "name": "neap-coordinator"},
        "spec": {"selector": {}, "template": {"spec": {"containers": [container]}}},
        "status": {"replicas": 1, "updatedReplicas": 1}});
    serve(&server, "/apis/apps/v1/statefulsets", &[coordinator]);
    let reviews = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    server.handle(Method::POST, reviews, |sent| {
        let is_allowed = !sent.body["spec"]["user"].to_string().contains(":tenant:");
        (201, Vec::new(), json!({"status": {"allowed": is_allowed}}))
    });
    (server, client)
}

/// Returns the output or the error. The coordinator reports only the ScaledObject in `shop`, with this owner.
async fn there(client: &Client, namespace: &str, owner: &str) -> Result<String, String> {
    with_rows(client, namespace, owner, json!([])).await
}

async fn with_rows(
    client: &Client,
    namespace: &str,
    owner: &str,
    rows: Value,
) -> Result<String, String> {
    require(client, namespace)
        .await
        .map_err(|error| error.to_string())?;
    let overview = serde_json::from_value(json!({"rows": rows})).unwrap();
    let target = json!({"namespace": "shop", "name": "web", "current": 2, "desired": 2, "ownerKind": owner,
        "triggers": [{"name": "s0-kafka", "active": true, "value": "4"}]});
    let targets = json!({"targets": [target], "asOf": {"leader": "1.1", "ageMillis": 0}});
    let answers = (
        serde_json::from_value(targets).unwrap(),
        Status::default(),
        overview,
    );
    let mut out = Vec::new();
    let result = Box::pin(to_neap(client, namespace, answers, false, &mut out)).await;
    result.map_err(|error| error.to_string())?;
    Ok(String::from_utf8(out).unwrap())
}

#[tokio::test]
async fn each_step_to_neap_follows_the_one_before() {
    let rest = "billing,keda";
    for (takes_over, wanted, watched, owner, expected) in [
        (false, "", "", "keda", "set rbac.takeOverUnwatched"),
        (true, "", "", "keda", "to \"billing,keda\""),
        // An empty list would stand for all namespaces.
        (true, "shop", "shop", "keda", "to \"keda\""),
        (true, rest, "", "keda", "get pods,leases"),
        (true, rest, rest, "leftoverHpa", "neap get -n shop"),
        (true, rest, rest, "neap", "Neap scales shop."),
    ] {
        let (_server, client) = cluster(takes_over, wanted, watched);
        let out = there(&client, "shop", owner).await.unwrap();
        assert!(out.contains(expected), "{expected} in {out}");
    }
}

#[tokio::test]
async fn the_last_step_waits_until_neap_has_polled_the_scaled_jobs() {
    let (_server, client) = cluster(true, "keda", "keda");
    for (observed, wanted, is_done) in [
        (true, Some(1), false),
        (false, None, false),
        (false, Some(1), true),
    ] {
        let rows = json!([{"kind": "ScaledJob", "observed": observed, "wanted": wanted}]);
        let out = with_rows(&client, "shop", "neap", rows).await.unwrap();
        assert_eq!(out.contains("Neap scales shop."), is_done, "{out}");
    }
}

#[tokio::test]
async fn each_step_back_follows_the_one_before() {
    for (wanted, watched, expected) in [
        ("keda", "keda", "to \"keda,shop\""),
        ("keda,shop", "keda", "next   2."),
        ("keda,shop", "keda,shop", "KEDA scales shop."),
    ] {
        let (_server, client) = cluster(true, wanted, watched);
        let mut out = Vec::new();
        Box::pin(to_keda(&client, "shop", &mut out)).await.unwrap();
        let out = String::from_utf8(out).unwrap();
        assert!(out.contains(expected), "{expected} in {out}");
    }
}

#[tokio::test]
async fn the_way_back_names_the_goals_that_end() {
    let (server, client) = cluster(true, "keda", "keda");
    let object = json!({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "spec": {},
        "metadata": {"namespace": "shop", "name": "web", "annotations": {"neap.dev/max-latency": "1s"}}});
    serve(&server, "/apis/keda.sh/v1alpha1/scaledobjects", &[object]);
    let mut out = Vec::new();
    Box::pin(to_keda(&client, "shop", &mut out)).await.unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(
        out.contains("web: the goal neap.dev/max-latency stops applying"),
        "{out}"
    );
}

#[tokio::test]
async fn namespaces_that_keda_has_never_watched_are_checked_too() {
    let (_server, client) = cluster(false, "shop", "shop");
    let error = there(&client, "shop", "keda").await.unwrap_err();
    assert!(
        error.contains("billing/web: Neap cannot scale it"),
        "{error}"
    );
}

#[tokio::test]
async fn a_namespace_stays_if_it_would_have_two_writers_or_none() {
    let (server, client) = cluster(true, "", "");
    serve(
        &server,
        "/apis/apps/v1/deployments",
        &[operator("other", "shop")],
    );
    let crashed = json!({"metadata": {"name": "first"}, "spec": pod("")});
    serve(&server, "/api/v1/namespaces/keda/pods", &[crashed]);
    let hpa = json!({"metadata": {"name": "mine"}, "spec": {"metrics": [{"type": "External"}]}});
    serve(
        &server,
        "/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers",
        &[hpa],
    );
    for (namespace, expected) in [
        ("shop", "the Deployment other/keda-operator, watches shop"),
        (
            "shop",
            "no ready pod of KEDA's operator in keda holds a Lease",
        ),
        ("shop", "shop/mine would lose the external metrics"),
        ("keda", "can only move with the rest"),
        ("a,b", "\"a,b\" is not the name of one namespace"),
    ] {
        let error = there(&client, namespace, "keda").await.unwrap_err();
        assert!(error.contains(expected), "{expected} in {error}");
    }
}

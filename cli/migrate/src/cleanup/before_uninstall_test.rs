//! Tests of `neap cleanup --before-uninstall` against a fake API server. tests/e2e runs it as the chart's hook.

use std::future::pending;
use std::time::Duration;

use http::Method;
use kube::Client;
use neap_console::clock::CommandClock;
use neap_fakes::hpas::adopted;
use neap_fakes::{ApiServer, status};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::api_test::{is_dry_run, writes};
use super::before_uninstall::{Options, run};
use crate::fake_groups::{self, DB_SCALE};

const COORDINATOR: &str = "/apis/apps/v1/namespaces/neap/statefulsets/neap-coordinator";
const PODS: &str = "/api/v1/namespaces/neap/pods";
const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices";
const SERVICE: &str = "/api/v1/namespaces/shop/services/web-neap";
const BLOG_HPAS: &str = "/apis/autoscaling/v2/namespaces/blog/horizontalpodautoscalers";
const BLOG_HPA: &str = "/apis/autoscaling/v2/namespaces/blog/horizontalpodautoscalers/api";
const BLOG_IS_DONE: &str = "HorizontalPodAutoscaler blog/api: handed back";

/// Serves a release that watches two namespaces. `blog` has an adopted HPA. `shop` has the sleeping groups, and a route
/// whose Service has these ports.
fn cluster(ports: &Value) -> (ApiServer, Client) {
    let (server, client) = fake_groups::serve();
    let env = json!([
        {"name": "NEAP_WATCH_NAMESPACES", "value": "shop,blog"},
        {"name": "NEAP_INTERCEPTOR_SERVICE_ACCOUNTS", "value": "neap/neap-interceptor"},
        {"name": "NEAP_SCALED_JOBS", "value": "true"},
    ]);
    let pod = json!({"containers": [{"name": "coordinator", "env": env}]});
    server.get(
        COORDINATOR,
        json!({"metadata": {}, "spec": {"replicas": 3, "template": {"spec": pod}}}),
    );
    server.handle(Method::PATCH, &format!("{COORDINATOR}/scale"), |sent| {
        (200, Vec::new(), sent.body.clone())
    });
    let mut hpa = adopted("api");
    hpa["metadata"]["namespace"] = json!("blog");
    server.get(BLOG_HPAS, json!({"metadata": {}, "items": [hpa]}));
    server.handle(Method::PATCH, BLOG_HPA, move |_| {
        (200, Vec::new(), hpa.clone())
    });
    let labels = json!({"kubernetes.io/service-name": "web-neap"});
    let slice =
        json!({"metadata": {"namespace": "shop", "name": "web-neap-ipv4", "labels": labels}});
    server.get(SLICES, json!({"metadata": {}, "items": [slice]}));
    server.get(
        SERVICE,
        json!({"metadata": {"namespace": "shop", "name": "web-neap"}, "spec": {"ports": ports}}),
    );
    server.get(
        "/apis/http.keda.sh/v1alpha1/namespaces/shop/httpscaledobjects/web",
        json!({"metadata": {}, "spec": {"hosts": ["a"], "scaleTargetRef": {"name": "web", "service": "web", "port": 80}}}),
    );
    server.get(
        "/api/v1/namespaces/shop/services/web",
        json!({"metadata": {}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}}),
    );
    (server, client)
}

fn one_port() -> (ApiServer, Client) {
    cluster(&json!([{"port": 8080}]))
}

/// Returns the output, and the error or an empty text.
async fn clean(client: &Client, options: Options<'_>) -> (String, String) {
    clean_until(client, options, pending()).await
}

async fn clean_until(
    client: &Client,
    options: Options<'_>,
    interrupted: impl Future<Output = ()>,
) -> (String, String) {
    let mut out = Vec::new();
    let result = Box::pin(run(client, "neap", options, interrupted, &mut out)).await;
    let error = result.err().map(|error| error.to_string());
    (String::from_utf8(out).unwrap(), error.unwrap_or_default())
}

const DRY_RUN: Options<'_> = Options {
    hook: None,
    dry_run: true,
    force: false,
};

/// Serves the hook's Job, and returns the options of its pod.
fn hook(server: &ApiServer, manager: &str, created: &str) -> Options<'static> {
    let managers = json!([{"manager": manager}, {"manager": "k3s", "subresource": "status"}]);
    server.get(
        "/apis/batch/v1/namespaces/neap/jobs/hook",
        json!({"metadata": {"creationTimestamp": created, "managedFields": managers}}),
    );
    Options {
        hook: Some("hook"),
        ..Options::default()
    }
}

fn hook_of_helm(server: &ApiServer) -> Options<'static> {
    hook(server, "helm", "2999-01-01T00:00:00Z")
}

/// Returns the replicas that the coordinators have got, in their order.
fn coordinators(server: &ApiServer) -> Vec<Value> {
    let writes = writes(server).into_iter();
    let writes = writes.filter(|sent| sent.path.starts_with(COORDINATOR));
    writes
        .map(|sent| sent.body["spec"]["replicas"].clone())
        .collect()
}

fn writes_in_shop(server: &ApiServer) -> usize {
    let writes = writes(server);
    writes
        .iter()
        .filter(|sent| sent.path.contains("/shop/"))
        .count()
}

/// Calls `fault` at the moment at which the coordinators are stopped.
fn after_the_stop(server: &ApiServer, fault: impl Fn(&ApiServer) + Send + Sync + 'static) {
    let inner = server.clone();
    server.handle(
        Method::PATCH,
        &format!("{COORDINATOR}/scale"),
        move |sent| {
            if !is_dry_run(sent) {
                fault(&inner);
            }
            (200, Vec::new(), sent.body.clone())
        },
    );
}

fn refuse(server: &ApiServer, path: &str) {
    let refusal = status(422, "Invalid", "denied by a policy");
    server.handle(Method::PATCH, path, move |_| {
        (422, Vec::new(), refusal.clone())
    });
}

#[tokio::test(start_paused = true)]
async fn the_coordinators_stop_first_and_the_slices_go_last() {
    let (server, client) = one_port();
    assert_eq!(clean(&client, DRY_RUN).await.1, "");
    assert!(writes(&server).is_empty());

    let (out, error) = clean(&client, Options::default()).await;
    assert_eq!(error, "");
    let position = |text| {
        out.find(text)
            .unwrap_or_else(|| panic!("no {text:?} in {out}"))
    };
    let steps = [
        "StatefulSet neap/neap-coordinator: scaled to 0",
        "StatefulSet shop/db: scaled to 3",
        "Deployment shop/idle: scaled to 1",
        BLOG_IS_DONE,
        // The fake's pods never become ready, which only delays the rest.
        "StatefulSet shop/db: has no ready pod yet",
        "Service shop/web-neap: selector added",
        "EndpointSlice shop/web-neap-ipv4: deleted",
        "the finalizers stay",
    ];
    assert!(steps.map(position).is_sorted(), "{out}");
    assert_eq!(out.matches("shop/web: scaled").count(), 1, "{out}");
    for kept in ["paused", "blog", "busy", "off"] {
        assert!(!out.contains(&format!("shop/{kept}:")), "{out}");
    }
    // With watchNamespaces, the hook has only Roles.
    for sent in server.all(&Method::GET) {
        assert!(sent.path.contains("/namespaces/"), "{}", sent.path);
    }
}

#[tokio::test(start_paused = true)]
async fn each_write_is_a_dry_run_before_the_coordinators_stop() {
    let (server, client) = one_port();
    let tried = std::sync::Arc::new(std::sync::OnceLock::new());
    let at_stop = tried.clone();
    after_the_stop(&server, move |server| {
        let sent = [Method::PATCH, Method::DELETE].map(|method| server.all(&method));
        at_stop.get_or_init(|| sent.concat());
    });
    assert_eq!(clean(&client, Options::default()).await.1, "");
    let writes = writes(&server);
    assert!(writes.len() > 8);
    // A write of `managedFields` only gives up the fields of the write before it.
    for write in writes
        .iter()
        .filter(|sent| sent.body["metadata"]["managedFields"].is_null())
    {
        let mut tried = tried.get().unwrap().iter();
        assert!(
            tried.any(|sent| is_dry_run(sent) && sent.path == write.path),
            "{}",
            write.path
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_namespace_that_refuses_is_skipped_and_named_unless_it_is_forced() {
    let (server, client) = one_port();
    refuse(&server, SERVICE);
    let named = "the namespace shop is skipped: Service shop/web-neap: Error from server (Invalid): denied by a policy";
    assert!(clean(&client, DRY_RUN).await.1.contains(named));

    let (out, error) = clean(&client, hook_of_helm(&server)).await;
    assert_eq!(error, "");
    for text in [named, BLOG_IS_DONE, "neap cleanup -n neap"] {
        assert!(out.contains(text), "{out}");
    }
    assert_eq!(
        (writes_in_shop(&server), coordinators(&server)),
        (0, vec![json!(0)])
    );

    let force = Options {
        force: true,
        ..Options::default()
    };
    let (out, error) = clean(&client, force).await;
    assert_eq!(error, "");
    assert!(out.contains("shop/db: scaled to 3"), "{out}");
    assert!(
        out.contains("Warning: Service shop/web-neap: Error"),
        "{out}"
    );
    assert!(!out.contains("web-neap-ipv4: deleted"), "{out}");
}

#[tokio::test(start_paused = true)]
async fn a_conflict_with_a_running_coordinator_skips_nothing() {
    let (server, client) = one_port();
    server.handle(Method::PATCH, SERVICE, |sent| match is_dry_run(sent) {
        true => (409, Vec::new(), status(409, "Conflict", "modified")),
        false => (200, Vec::new(), json!({"metadata": {}})),
    });
    let (out, _) = clean(&client, Options::default()).await;
    assert!(
        out.contains("selector added") && !out.contains("skipped"),
        "{out}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_namespace_that_may_not_be_searched_is_skipped_and_named() {
    let (server, client) = one_port();
    let refusal = status(403, "Forbidden", "no RoleBinding");
    server.handle(Method::GET, BLOG_HPAS, move |_| {
        (403, Vec::new(), refusal.clone())
    });
    let (out, error) = clean(&client, Options::default()).await;
    assert_eq!(error, "");
    assert!(out.contains("the namespace blog is skipped"), "{out}");
    assert!(out.contains("shop/db: scaled to 3"), "{out}");
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_led_or_read_is_named_and_blocks_nothing() {
    let (server, client) = cluster(&json!([{"port": 8080}, {"port": 9090}]));
    server.fail("/apis/apps/v1/namespaces/shop/deployments/idle/scale", 403);
    let undecodable = json!({"metadata": {"namespace": "blog", "name": "odd", "labels": 1}});
    let list = json!({"metadata": {}, "items": [undecodable]});
    server.get("/apis/apps/v1/namespaces/blog/deployments", list);
    let service = "Service shop/web-neap gets no selector: it needs one port";
    let target = "ScaledObject shop/idle: its target may stay at zero";
    let (_, error) = clean(&client, DRY_RUN).await;
    assert!(error.contains(service) && error.contains(target), "{error}");

    let (out, error) = clean(&client, Options::default()).await;
    assert_eq!(error, "");
    for text in [service, target, "shop/db: scaled to 3", BLOG_IS_DONE] {
        assert_eq!(out.matches(text).count(), 1, "{text}: {out}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_webhook_that_never_answers_costs_only_its_namespace() {
    const SLICE: &str = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices/web-neap-ipv4";
    for answers_dry_runs in [false, true] {
        let (server, client) = one_port();
        match answers_dry_runs {
            true => after_the_stop(&server, |server| server.silence(SLICE)),
            false => server.silence(SLICE),
        }
        let began = Instant::now();
        let (out, error) = clean(&client, hook_of_helm(&server)).await;
        assert_eq!(error, "");
        assert!(began.elapsed() < Duration::from_secs(120));
        assert!(
            out.contains("web-neap-ipv4: it was not changed in time"),
            "{out}"
        );
        assert!(out.contains(BLOG_IS_DONE), "{out}");
        assert_eq!(writes_in_shop(&server) > 0, answers_dry_runs);
    }
}

#[tokio::test(start_paused = true)]
async fn a_route_that_may_share_the_service_of_another_is_named() {
    let (server, client) = one_port();
    let routes =
        ["web", "admin"].map(|name| json!({"metadata": {"namespace": "shop", "name": name}}));
    let path = "/apis/http.keda.sh/v1beta1/namespaces/shop/interceptorroutes";
    server.get(path, json!({"metadata": {}, "items": routes}));
    let (out, _) = clean(&client, DRY_RUN).await;
    assert!(
        out.contains("The route shop/admin has no Service admin-neap"),
        "{out}"
    );
    assert!(!out.contains("The route shop/web "), "{out}");
}

#[tokio::test(start_paused = true)]
async fn a_write_that_fails_after_its_dry_run_is_named_and_stops_nothing() {
    let (server, client) = one_port();
    after_the_stop(&server, |server| {
        refuse(server, DB_SCALE);
        server.fail("/apis/batch/v1/namespaces/shop/jobs", 500);
    });
    let (out, error) = clean(&client, Options::default()).await;
    assert_eq!(error, "");
    for text in [
        "Warning: StatefulSet shop/db: Error from server (Invalid)",
        "failure set by the test",
        "shop/idle: scaled to 1",
        "shop/web-neap-ipv4: deleted",
    ] {
        assert!(out.contains(text), "{out}");
    }
    assert_eq!(coordinators(&server), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_failure_of_the_api_server_leaves_the_coordinators_running() {
    let objects = "/apis/keda.sh/v1alpha1/namespaces/shop/scaledobjects";
    for failing in [
        None,
        Some(PODS),
        Some(objects),
        Some(DB_SCALE),
        Some(SLICES),
    ] {
        let (server, client) = one_port();
        match failing {
            Some(path) => after_the_stop(&server, move |server| server.fail(path, 500)),
            None => server.get(
                PODS,
                json!({"metadata": {}, "items": [{"metadata": {"name": "on-a-dead-node"}}]}),
            ),
        }
        let (_, error) = clean(&client, Options::default()).await;
        assert!(error.contains("have 3 replicas as before"), "{error}");
        assert_eq!(coordinators(&server), [0, 3], "{failing:?}");
    }
    for failing in [objects, &format!("{COORDINATOR}/scale")] {
        let (server, client) = one_port();
        server.fail(failing, 500);
        let (_, error) = clean(&client, Options::default()).await;
        assert!(error.contains("nothing was changed"), "{error}");
        assert!(writes(&server).is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_cleanup_starts_the_coordinators_again() {
    let (server, client) = one_port();
    // By then it waits for the pods of the woken workloads.
    let signal = sleep(Duration::from_secs(10));
    let (_, error) = clean_until(&client, Options::default(), signal).await;
    assert!(error.contains("interrupted"), "{error}");
    assert_eq!(coordinators(&server), [0, 3]);
}

/// Leaves the coordinators as a run does that is killed after it has stopped them.
async fn kill_a_run(server: &ApiServer, client: &Client) {
    let killed = tokio::time::timeout(Duration::from_secs(10), clean(client, Options::default()));
    assert!(killed.await.is_err());
    let stop = writes(server).remove(0);
    let sets =
        kube::Api::<k8s_openapi::api::apps::v1::StatefulSet>::namespaced(client.clone(), "neap");
    let mut set = json!(sets.get("neap-coordinator").await.unwrap());
    set["spec"]["replicas"] = json!(0);
    set["metadata"]["managedFields"] = json!([{"manager": stop.parameter("fieldManager")}]);
    server.get(COORDINATOR, set);
}

#[tokio::test(start_paused = true)]
async fn the_run_after_a_killed_one_finishes_or_restores_the_former_replicas() {
    let (server, client) = one_port();
    kill_a_run(&server, &client).await;
    let (out, error) = clean(&client, Options::default()).await;
    assert_eq!(error, "");
    assert!(out.contains("web-neap-ipv4: deleted"), "{out}");
    server.fail(SLICES, 500);
    clean(&client, Options::default()).await;
    assert_eq!(coordinators(&server), [0, 0, 3]);
}

#[tokio::test(start_paused = true)]
async fn an_install_without_coordinators_or_crds_can_be_removed() {
    let (server, client) = ApiServer::new();
    let (out, error) = clean(&client, hook_of_helm(&server)).await;
    assert_eq!(error, "");
    assert!(out.contains("has no StatefulSet"), "{out}");
    let (_, error) = clean(&client, Options::default()).await;
    assert!(error.contains("has no StatefulSet"), "{error}");

    let env = [
        "NEAP_INTERCEPTOR_SERVICE_ACCOUNTS",
        "NEAP_SCALED_JOBS",
        "NEAP_DRAINS",
    ]
    .map(|name| json!({"name": name, "value": "true"}));
    let pod = json!({"containers": [{"name": "coordinator", "env": env}]});
    server.get(
        COORDINATOR,
        json!({"metadata": {}, "spec": {"template": {"spec": pod}}}),
    );
    after_the_stop(&server, |_| ());
    let stopped = "StatefulSet neap/neap-coordinator: scaled to 0\n".to_owned();
    assert_eq!(
        clean(&client, hook_of_helm(&server)).await,
        (stopped, String::new())
    );
}

#[tokio::test(start_paused = true)]
async fn a_late_hook_does_not_wait_for_pods() {
    let (server, client) = one_port();
    let began = Instant::now();
    let created = CommandClock::start().started_at - Duration::from_secs(200);
    let (out, _) = clean(&client, hook(&server, "helm", &created.to_string())).await;
    assert!(out.contains("web-neap-ipv4: deleted"), "{out}");
    assert!(began.elapsed() < Duration::from_secs(15));
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_helm_no_longer_waits_for_only_starts_the_coordinators() {
    let (server, client) = one_port();
    kill_a_run(&server, &client).await;
    let before = writes(&server).len();
    let (_, error) = clean(&client, hook(&server, "helm", "2000-01-01T00:00:00Z")).await;
    assert!(error.contains("in the time that Helm waits"), "{error}");
    assert_eq!(coordinators(&server), [0, 3]);
    assert_eq!(writes(&server).len(), before + 1);
}

#[tokio::test(start_paused = true)]
async fn the_last_pod_of_the_hook_only_starts_the_coordinators() {
    let (server, client) = one_port();
    kill_a_run(&server, &client).await;
    let options = hook_of_helm(&server);
    let job =
        json!({"metadata": {"managedFields": [{"manager": "helm"}]}, "status": {"failed": 2}});
    server.get("/apis/batch/v1/namespaces/neap/jobs/hook", job);
    let (_, error) = clean(&client, options).await;
    assert!(error.contains("their logs say why"), "{error}");
    assert_eq!(coordinators(&server), [0, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_hook_whose_predecessor_is_on_a_lost_node_starts_the_coordinators() {
    let (server, client) = one_port();
    kill_a_run(&server, &client).await;
    let lost =
        json!({"namespace": "neap", "name": "lost", "deletionTimestamp": "2000-01-01T00:00:00Z"});
    let pods = json!([{"metadata": {"name": "itself"}}, {"metadata": lost}]);
    server.get(PODS, json!({"metadata": {}, "items": pods}));
    let (_, error) = clean(&client, hook_of_helm(&server)).await;
    assert!(
        error.contains("the hook's earlier pod neap/lost"),
        "{error}"
    );
    assert_eq!(coordinators(&server), [0, 3]);
}

#[tokio::test(start_paused = true)]
async fn the_hook_acts_only_in_an_uninstall() {
    for (manager, acts, refusal) in [
        ("helm", true, ""),
        ("helm-controller", true, ""),
        ("zarf", true, ""),
        ("argocd-controller", false, ""),
        ("kubectl-client-side-apply", false, "--no-hooks"),
        ("kustomize-controller", false, "uninstall.cleanup=false"),
    ] {
        let (server, client) = one_port();
        let (_, error) = clean(&client, hook(&server, manager, "2999-01-01T00:00:00Z")).await;
        assert_eq!(writes(&server).is_empty(), !acts, "{manager}");
        assert_eq!(error.is_empty(), refusal.is_empty(), "{manager}: {error}");
        assert!(error.contains(refusal), "{manager}: {error}");
    }
}

//! Reads what the releases have stored in Kubernetes objects. The API server is a fake.
#![allow(clippy::unwrap_used, reason = "helpers of a test fail it by panicking")]

#[path = "../../../../tests/releases/golden/objects.rs"]
mod golden;

use std::sync::Arc;

use http::Method;
use neap_api::ScaledObject;
use neap_api::hold::Hold;
use neap_api::http::{RouteId, RouteKind};
use neap_api::sleep_record::GroupRecord;
use neap_cluster::partial::PodConverter;
use neap_cluster::{
    BufferId, BufferKind, BufferWriter, ClusterCache, HostOwners, NodeProtector, ScalingPauses,
    partial,
};
use neap_consensus::{Leader, LeaderId, LeaderView, Leadership, NodeId};
use neap_control::ApiClient;
use neap_control::testing::held_lease;
use neap_fakes::ApiServer;
use neap_kube::{KubeAnnotator, KubeBufferWriter, LeaderLabeler};
use neap_kube_access::{BypassSlices, Claimant, ObjectWatcher, Scope, StatefulSetClient};
use neap_replicas::Replicas;
use neap_units::ObjectKey;
use neap_units::clock::SystemClock;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The releases with `objects.json`.
const RELEASES: [&str; 2] = ["1e8d02b", "8616bd02"];
/// The releases with `group/` and `route/`.
const WITH_GROUPS: [&str; 2] = ["a2383641", "8616bd02"];
const POD: &str = "neap-coordinator-0";

fn object(folder: &str, path: &str) -> Value {
    golden::objects(folder)[path].clone()
}

fn typed<T: DeserializeOwned>(value: &Value) -> T {
    serde_json::from_value(value.clone()).unwrap()
}

/// Serves one object and its collection, and accepts patches of it.
fn serve(server: &ApiServer, folder: &str, path: &str) -> Value {
    let (collection, _) = path.rsplit_once('/').unwrap();
    let stored = object(folder, path);
    server.get(collection, json!({"metadata": {}, "items": [stored]}));
    server.get(path, stored.clone());
    let answer = stored.clone();
    server.handle(Method::PATCH, path, move |_| (200, vec![], answer.clone()));
    stored
}

fn api() -> (ApiServer, ApiClient) {
    let (server, client) = ApiServer::new();
    (
        server,
        ApiClient::new(client, Arc::new(SystemClock), POD, held_lease()),
    )
}

#[test]
fn sleeping_members_keep_their_former_replicas() {
    for release in WITH_GROUPS {
        for (name, replicas) in [("deployments/api", 2), ("statefulsets/db", 3)] {
            let path = format!("/apis/apps/v1/namespaces/shop/{name}");
            let stored = object(&format!("{release}/group"), &path);
            let member = partial::workload_summary_from_json(stored).unwrap();
            assert_eq!(member.replicas, 0);
            assert_eq!(member.replicas_before_sleep, Some(replicas));
        }
    }
}

#[test]
fn the_route_of_a_group_keeps_its_sleeping_and_its_late_members() {
    let path = "/apis/http.keda.sh/v1alpha1/namespaces/shop/httpscaledobjects/web";
    let cache = ClusterCache::new();
    cache.apply_http_scaled_object(typed(&object("8616bd02/group", path)));
    let (_, entry) = &cache.routes()[0];
    let message = &entry
        .object
        .condition(GroupRecord::CONDITION)
        .unwrap()
        .message;
    let record = GroupRecord::from_message(message);
    assert_eq!(
        json!(record.asleep),
        json!({"Deployment/api": 2, "StatefulSet/db": 3})
    );
    assert_eq!(
        Vec::from_iter(record.late.keys()),
        ["Deployment/api", "StatefulSet/db"]
    );
    assert_eq!(record.message(), *message);
}

/// Returns the EndpointSlices in a folder as a coordinator watches them, each in one line.
async fn slices_in(folder: &str) -> Vec<String> {
    let mut objects = golden::objects(folder);
    objects.retain(|path, _| path.contains("/endpointslices/"));
    let (server, client) = ApiServer::new();
    let items = objects.into_values().collect();
    server.watch("/apis/discovery.k8s.io/v1/endpointslices", items);
    let watcher = ObjectWatcher {
        client,
        scope: Scope::Cluster,
        cache: Arc::new(ClusterCache::new()),
        clock: Arc::new(SystemClock),
        stop: CancellationToken::new(),
    };
    let (sender, mut slices) = watch::channel(BypassSlices::default());
    tokio::spawn(watcher.watch_bypass_slices(sender));
    let shop = "shop".into();
    let slices = slices.wait_for(|all| all.are_known(&shop)).await.unwrap();
    let lines = slices.by_name.iter().map(|(key, slice)| {
        let backend = if slice.leads_to_pods {
            "pods"
        } else {
            "interceptors"
        };
        let endpoints = slice.endpoints.iter().map(|one| {
            let pod = one.pod.as_ref().map(|(pod, _)| format!(" {pod}"));
            format!("{} {:?}{}", one.address, one.state, pod.unwrap_or_default())
        });
        let (service, endpoints) = (&slice.service, Vec::from_iter(endpoints).join(", "));
        format!(
            "{}: {service} to {backend} {:?} [{endpoints}]",
            key.name, slice.ports
        )
    });
    lines.collect()
}

#[tokio::test]
async fn the_slices_of_the_service_of_a_route_lead_to_the_interceptors() {
    for release in WITH_GROUPS {
        assert_eq!(
            slices_in(&format!("{release}/group")).await,
            [
                r#"web-neap-ipv4: web-neap to interceptors [("http", 8080)] [10.0.0.7 Ready]"#,
                r#"web-neap-ipv6: web-neap to interceptors [("http", 8080)] [fd00::7 Ready]"#,
            ]
        );
    }
}

#[tokio::test]
async fn the_slices_of_a_bypass_show_where_it_leads() {
    assert_eq!(
        slices_in("8616bd02/bypass/pods").await,
        [
            r#"web-bypass-neap: web-bypass to pods [("http", 80)] []"#,
            r#"web-bypass-neap.fc9366b6-acd7-53f0-b125-ffaa5e2e9122: web-bypass to pods [("http", 3000)] [10.0.2.1 Ready shop/web-0]"#,
        ]
    );
    assert_eq!(
        slices_in("8616bd02/bypass/interceptors").await,
        [
            r#"web-bypass-neap: web-bypass to interceptors [("http", 8080)] [10.0.0.7 Ready neap/neap-interceptor-0]"#
        ]
    );
}

#[test]
fn a_held_pod_keeps_its_hold_and_its_own_annotations() {
    for (state, is_detached) in [("held", true), ("replaced", false)] {
        let stored = object(
            &format!("8616bd02/hold/{state}"),
            "/api/v1/namespaces/shop/pods/web-5d-a",
        );
        let pod = PodConverter::default().convert_json(stored).unwrap();
        let hold: &Hold = pod.hold.as_ref().unwrap();
        let expected = Hold {
            hash: "5d".into(),
            is_detached,
            replica_set: "web-5d".into(),
            until: "2027-01-09T18:40:08Z".parse().unwrap(),
            released: false,
            ready: 1,
            taint: "karpenter.sh/disrupted".into(),
            deletion_cost: Some("5".into()),
            do_not_disrupt: Some("false".into()),
        };
        assert_eq!(*hold, expected, "{state}");
    }
}

#[test]
fn a_released_hold_stays_released() {
    let mut stored = object(
        "8616bd02/hold/held",
        "/api/v1/namespaces/shop/pods/web-5d-a",
    );
    let record = &mut stored["metadata"]["annotations"]["neap.dev/hold"];
    *record = (record.as_str().unwrap())
        .replace(r#""ready""#, r#""released":true,"ready""#)
        .into();
    let pod = PodConverter::default().convert_json(stored).unwrap();
    assert!(pod.hold.as_ref().unwrap().released);
}

#[test]
fn hpas_stay_handed_back_or_adopted() {
    let hpas = "/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers";
    let read = |name: &str| {
        let stored = object("8616bd02/commands", &format!("{hpas}/{name}"));
        partial::hpa_info(&typed(&stored)).unwrap()
    };
    let (web, mail) = (read("keda-hpa-web"), read("mail"));
    assert!(web.handed_back && web.plain.is_none());
    assert!(!mail.handed_back && !mail.plain.unwrap().object.is_observed());
}

#[tokio::test]
async fn the_request_for_a_recovery_and_its_claim_are_read() {
    let (server, client) = ApiServer::new();
    serve(
        &server,
        "8616bd02/recovery",
        "/apis/apps/v1/namespaces/neap/statefulsets/neap-coordinator",
    );
    let client = StatefulSetClient::new(client, Arc::new(SystemClock), "neap", "neap-coordinator");
    let state = client.read().await.unwrap();
    assert_eq!(
        state.recover.as_deref(),
        Some("4f1c9a0b7d2e6358.1@neap-coordinator-0")
    );
    assert_eq!(state.claimant, Some(Claimant::Survivor));
    serve(
        &server,
        "8616bd02/recovery",
        &format!("/api/v1/namespaces/neap/pods/{POD}"),
    );
    assert!(client.read_pods().await.unwrap()[0].is_needed);
}

#[test]
fn pauses_continue() {
    for (release, all_at, shop_at) in [
        ("1e8d02b", "2026-12-26T08:50:52Z", "2026-12-26T08:50:51Z"),
        ("8616bd02", "2027-01-09T18:28:02Z", "2027-01-09T18:28:02Z"),
    ] {
        let name = ScalingPauses::CONFIG_MAP;
        let mut config_map = object(
            release,
            &format!("/api/v1/namespaces/neap/configmaps/{name}"),
        );
        let pauses = ScalingPauses::new(typed(&config_map["data"]));
        let all = format!("scaling is paused in all namespaces (by ann at {all_at})");
        assert_eq!(pauses.of("bank").map(|text| &**text), Some(&*all));

        config_map["data"].as_object_mut().unwrap().remove("_all");
        let pauses = ScalingPauses::new(typed(&config_map["data"]));
        let shop = format!("scaling is paused in namespace shop (by ann at {shop_at}: load test)");
        assert_eq!(pauses.of("shop").map(|text| &**text), Some(&*shop));
        assert_eq!(pauses.of("bank"), None);
    }
}

#[test]
fn a_scaled_object_keeps_its_finalizer_activity_and_original_replicas() {
    for (release, active_at) in [
        ("1e8d02b", "2026-12-26T08:50:30Z"),
        ("8616bd02", "2027-01-09T18:28:00Z"),
    ] {
        let path = "/apis/keda.sh/v1alpha1/namespaces/shop/scaledobjects/web";
        let scaled: ScaledObject = typed(&object(release, path));
        assert_eq!(
            scaled.metadata.finalizers.unwrap(),
            [neap_api::keys::FINALIZER]
        );
        let status = scaled.status.unwrap();
        assert_eq!(json!(status.last_active_time), active_at);
        assert_eq!(status.original_replica_count, Some(2));
    }
}

#[test]
fn hosts_stay_with_their_owners_although_older_routes_name_them() {
    for release in RELEASES {
        let site = object(
            release,
            "/apis/http.keda.sh/v1alpha1/namespaces/shop/httpscaledobjects/site",
        );
        let api = object(
            release,
            "/apis/http.keda.sh/v1beta1/namespaces/shop/interceptorroutes/api",
        );
        let older = |route: &Value| {
            let metadata = json!({"namespace": "bank", "name": "older", "creationTimestamp": "2001-01-01T00:00:00Z"});
            json!({"metadata": metadata, "spec": route["spec"]})
        };
        let cache = ClusterCache::new();
        cache.apply_http_scaled_object(typed(&site));
        cache.apply_http_scaled_object(typed(&older(&site)));
        cache.apply_interceptor_route(typed(&api));
        cache.apply_interceptor_route(typed(&older(&api)));
        let routes = cache.routes();
        let owners = HostOwners::new(&routes);
        let mut owned: Vec<String> = Vec::new();
        for (id, _) in &routes {
            let hosts = owners.of(id).owned.iter();
            owned.extend(hosts.map(|host| format!("{}: {host}", id.object)));
        }
        owned.sort();
        assert_eq!(
            owned,
            ["shop/api: *.api.example", "shop/site: shop.example"]
        );
    }
}

#[test]
fn the_recorded_version_of_a_route_is_served_and_written_alike() {
    for release in WITH_GROUPS {
        let objects = golden::objects(&format!("{release}/route"));
        for (kind, path, port) in [
            (
                RouteKind::HttpScaledObject,
                "v1alpha1/namespaces/shop/httpscaledobjects/site",
                "/spec/scaleTargetRef/port",
            ),
            (
                RouteKind::InterceptorRoute,
                "v1beta1/namespaces/shop/interceptorroutes/api",
                "/spec/target/port",
            ),
        ] {
            let stored = &objects[&format!("/apis/http.keda.sh/{path}")];
            let name = stored["metadata"]["name"].as_str().unwrap();
            let entry = |object: &Value| {
                let cache = ClusterCache::new();
                cache.apply_route(kind, typed(object));
                cache
                    .route(&RouteId::new(kind, ObjectKey::new("shop", name)))
                    .unwrap()
            };
            let mut edited = stored.clone();
            *edited.pointer_mut(port).unwrap() = json!(80_800);
            edited["metadata"]["annotations"] = json!({});
            let (valid, invalid) = (entry(stored), entry(&edited));
            assert_eq!((valid.errors.len(), invalid.errors.len()), (0, 1), "{name}");
            assert_eq!(invalid.route, valid.route, "{name}");

            let record = valid
                .record(&typed(&stored["status"]["ownedHosts"]))
                .unwrap();
            assert_eq!(
                record.into_message(),
                stored["status"]["conditions"][1]["message"]
            );
        }
    }
}

#[tokio::test]
async fn the_member_of_a_pod_is_read() {
    for (release, member) in [
        ("1e8d02b", "dd8ad65314f09c5e.1/1"),
        ("8616bd02", "7f1e1fa9daabb3cc.1/1"),
    ] {
        let (server, client) = ApiServer::new();
        serve(
            &server,
            release,
            &format!("/api/v1/namespaces/neap/pods/{POD}"),
        );
        let client =
            StatefulSetClient::new(client, Arc::new(SystemClock), "neap", "neap-coordinator");
        let pods = client.read_pods().await.unwrap();
        assert_eq!(pods[0].first_member.as_deref(), Some(member));
    }
}

#[tokio::test]
async fn the_lease_and_the_label_of_the_leader_are_recognised() {
    for release in RELEASES {
        let (server, client) = ApiServer::new();
        let lease_path = "/apis/coordination.k8s.io/v1/namespaces/neap/leases/neap-coordinator";
        let pod_path = format!("/api/v1/namespaces/neap/pods/{POD}");
        let (lease, pod) = (
            serve(&server, release, lease_path),
            serve(&server, release, &pod_path),
        );
        let (term, node) = (1, NodeId(1));
        let leader = Leader {
            id: LeaderId { term, node },
            name: POD.to_owned(),
            address: String::new(),
        };
        let leadership = Leadership {
            node: Some(node),
            term,
            leader: Some(leader),
            is_self: true,
        };
        let members = Arc::default();
        let view = watch::Sender::new(LeaderView {
            leadership,
            members,
        });
        let labeler = LeaderLabeler::new(client, Arc::new(SystemClock), "neap", POD);
        let replicas = Replicas::formed(1).await;
        let member = replicas.members()[0].clone();
        tokio::spawn(labeler.run(view.subscribe(), member, CancellationToken::new()));
        server.asked(&pod_path, 1).await;

        let renewal = server.last(lease_path).body;
        assert_eq!(
            renewal["metadata"]["annotations"],
            lease["metadata"]["annotations"]
        );
        assert_eq!(renewal["spec"].get("leaseTransitions"), None);
        let role = |pod: &Value| pod["metadata"]["labels"]["neap.dev/role"].clone();
        assert_eq!(role(&pod), "leader");
        assert_eq!(role(&server.last(&pod_path).body), "leader");
    }
}

#[tokio::test]
async fn buffers_are_found_and_written_alike() {
    for release in RELEASES {
        let deployments = "/apis/apps/v1/namespaces/neap-capacity/deployments";
        let buffers = "/apis/autoscaling.x-k8s.io/v1beta1/namespaces/neap-capacity/capacitybuffers";
        for (name, kind, collection) in [
            ("web", BufferKind::PlaceholderPods, deployments),
            ("mail", BufferKind::CapacityBuffer, buffers),
        ] {
            let policy = object(
                release,
                &format!("/apis/neap.dev/v1alpha1/namespaces/shop/capacitypolicies/{name}"),
            );
            let target = object(
                release,
                &format!("/apis/apps/v1/namespaces/shop/deployments/{name}"),
            );
            let template = partial::pod_template(&target["spec"]["template"]).unwrap();
            let shape = template.shape.unwrap();
            let id = BufferId {
                policy: policy["metadata"]["uid"].as_str().unwrap().into(),
                class: shape.class().into(),
                kind,
            };
            let (server, api) = api();
            let path = format!("{collection}/{}-{}", id.policy, id.class);
            let stored = serve(&server, release, &path);
            if kind == BufferKind::CapacityBuffer {
                serve(
                    &server,
                    release,
                    &path.replace(buffers, "/api/v1/namespaces/neap-capacity/podtemplates"),
                );
            }
            let writer = KubeBufferWriter::new(api, "neap-capacity", "pause");
            let found = writer.list(kind).await.unwrap();
            assert_eq!((found.len(), &found[0].id, found[0].pods), (1, &id, 3));

            writer.apply(&id, "shop", &shape, 3).await.unwrap();
            let written = server.last(&path).body;
            assert_eq!(written["metadata"]["labels"], stored["metadata"]["labels"]);
            // The API server refuses another selector.
            for field in ["selector", "podTemplateRef"] {
                assert_eq!(written["spec"][field], stored["spec"][field], "{field}");
            }
        }
    }
}

#[tokio::test]
async fn a_protected_node_is_recognised_and_released_completely() {
    for release in RELEASES {
        let (server, api) = api();
        let api = KubeAnnotator(api);
        let path = "/api/v1/nodes/node1";
        let node = serve(&server, release, path);
        assert!(!partial::node_info(typed(&node)).has_foreign_protection);
        let protected = api.protected_nodes().await.unwrap();
        assert_eq!(
            server.last("/api/v1/nodes").query,
            "labelSelector=neap.dev/protected"
        );

        api.set_protected(&protected[0], false).await.unwrap();
        let keys = |object: &Value, field: &str| -> Vec<String> {
            let map = object["metadata"][field].as_object().unwrap();
            map.keys().cloned().collect()
        };
        for field in ["labels", "annotations"] {
            assert_eq!(keys(&server.last(path).body, field), keys(&node, field));
        }
    }
}

use http::Method;
use neap_consensus::{Leader, Leadership, NodeId};
use neap_fakes::ApiServer;
use neap_replicas::Replicas;
use neap_units::clock::SystemClock;
use serde_json::Value;

use super::*;

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/neap-system/leases";
const PODS: &str = "/api/v1/namespaces/neap-system/pods";
const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/neap-system/events";

fn leader_id(term: u64, node: u64) -> LeaderId {
    LeaderId {
        term,
        node: NodeId(node),
    }
}

/// Returns the labeler of neap-coordinator-1 and an API server with this Lease and these labelled pods.
fn labeler(lease: Option<Value>, labelled: &[&str]) -> (ApiServer, LeaderLabeler) {
    let (server, client) = ApiServer::new();
    let answer = json!({"metadata": {"name": COORDINATOR_LEASE}});
    if let Some(lease) = lease {
        server.get(&format!("{LEASES}/{COORDINATOR_LEASE}"), lease);
    }
    server.post(LEASES, answer.clone());
    server.post(EVENTS, json!({}));
    let pod = |name: &str| json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": {"name": name}});
    let items: Vec<Value> = labelled.iter().map(|name| pod(name)).collect();
    server.get(PODS, json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadataList", "metadata": {}, "items": items}));
    server.handle(
        Method::PATCH,
        &format!("{LEASES}/{COORDINATOR_LEASE}"),
        move |_| (200, Vec::new(), answer.clone()),
    );
    for name in ["neap-coordinator-0", "neap-coordinator-1"] {
        let answer = pod(name);
        server.handle(Method::PATCH, &format!("{PODS}/{name}"), move |_| {
            (200, Vec::new(), answer.clone())
        });
    }
    let labeler = LeaderLabeler::new(
        client,
        Arc::new(SystemClock),
        "neap-system",
        "neap-coordinator-1",
    );
    (server, labeler)
}

fn lease(holder: &str, leader: LeaderId) -> Value {
    json!({"metadata": {"name": COORDINATOR_LEASE, "annotations": {"neap.dev/leader-id": leader.to_string()}},
           "spec": {"holderIdentity": holder, "leaseTransitions": 4}})
}

#[tokio::test]
async fn the_first_leader_creates_the_lease_and_labels_its_pod() {
    let (server, mut labeler) = labeler(None, &[]);
    labeler.publish(leader_id(1, 7), true).await.unwrap();
    let lease = server.last(LEASES).body;
    assert_eq!(lease["spec"]["holderIdentity"], "neap-coordinator-1");
    assert_eq!(
        lease["metadata"]["annotations"][LEADER_ID.key],
        leader_id(1, 7).to_string()
    );
    let patch = server.last(&format!("{PODS}/neap-coordinator-1")).body;
    assert_eq!(
        patch,
        json!({"metadata": {"labels": {ROLE_LABEL: "leader"}}})
    );
    let event = server.last(EVENTS).body;
    assert_eq!(event["reason"], "LeaderElected");
    assert_eq!(event["action"], "Leading");
}

#[tokio::test]
async fn a_new_leader_removes_the_label_of_the_former_and_names_it_in_the_event() {
    let (server, mut labeler) = labeler(
        Some(lease("neap-coordinator-0", leader_id(1, 3))),
        &["neap-coordinator-0"],
    );
    labeler.publish(leader_id(2, 7), true).await.unwrap();
    let patch = server.last(&format!("{PODS}/neap-coordinator-0")).body;
    assert_eq!(patch, json!({"metadata": {"labels": {ROLE_LABEL: null}}}));
    let lease = server.last(&format!("{LEASES}/{COORDINATOR_LEASE}")).body;
    assert_eq!(lease["spec"]["leaseTransitions"], 5);
    let note = server.last(EVENTS).body["note"]
        .as_str()
        .unwrap()
        .to_owned();
    assert!(
        note.contains("neap-coordinator-1 leads") && note.contains("after neap-coordinator-0"),
        "{note}"
    );
}

#[tokio::test]
async fn the_label_moves_again_after_a_restore() {
    let (server, mut labeler) = labeler(
        Some(lease("neap-coordinator-0", leader_id(1, 3))),
        &["neap-coordinator-0"],
    );
    labeler.publish(leader_id(2, 7), false).await.unwrap();
    for (pod, role) in [(0, Value::Null), (1, json!("leader"))] {
        let patch = server.last(&format!("{PODS}/neap-coordinator-{pod}")).body;
        assert_eq!(patch, json!({"metadata": {"labels": {ROLE_LABEL: role}}}));
    }
}

#[tokio::test]
async fn a_renewal_is_one_write_without_an_event() {
    let (server, mut labeler) = labeler(
        Some(lease("neap-coordinator-1", leader_id(2, 7))),
        &["neap-coordinator-1"],
    );
    labeler.publish(leader_id(2, 7), false).await.unwrap();
    let patches = server.all(&Method::PATCH);
    assert_eq!(patches.len(), 1);
    assert!(
        patches[0].body["spec"]["acquireTime"].is_null(),
        "{}",
        patches[0].body
    );
    assert_eq!(server.all(&Method::POST).len(), 0);
}

#[tokio::test]
async fn an_event_that_failed_is_recorded_at_the_next_attempt() {
    let (server, mut labeler) = labeler(
        Some(lease("neap-coordinator-0", leader_id(1, 3))),
        &["neap-coordinator-0"],
    );
    server.fail(EVENTS, 500);
    labeler.publish(leader_id(2, 7), true).await.unwrap_err();
    // The first attempt has updated the Lease.
    server.get(
        &format!("{LEASES}/{COORDINATOR_LEASE}"),
        lease("neap-coordinator-1", leader_id(2, 7)),
    );
    server.post(EVENTS, json!({}));
    labeler.publish(leader_id(2, 7), true).await.unwrap();
    let note = &server.last(EVENTS).body["note"];
    assert_eq!(
        note,
        "neap-coordinator-1 leads as 2.7, after neap-coordinator-0"
    );
    labeler.publish(leader_id(2, 7), false).await.unwrap();
    assert_eq!(server.count(EVENTS), 2);
}

#[tokio::test]
async fn the_label_is_removed_when_leadership_ends() {
    let (server, labeler) = labeler(None, &[]);
    label_is_removed(server, labeler).await;
}

#[tokio::test]
async fn the_label_is_removed_even_if_leadership_was_published_only_in_part() {
    let (server, labeler) = labeler(None, &[]);
    server.fail(EVENTS, 500);
    label_is_removed(server, labeler).await;
}

fn leader_view(id: LeaderId, is_self: bool) -> LeaderView {
    LeaderView {
        leadership: Leadership {
            leader: Some(Leader {
                id,
                name: "neap-coordinator-1".into(),
                address: "a:1".into(),
            }),
            term: id.term,
            is_self,
            ..Leadership::default()
        },
        members: Arc::default(),
    }
}

#[tokio::test]
async fn a_leader_that_is_deposed_while_it_reads_the_lease_does_not_write_it() {
    let replicas = Replicas::formed(1).await;
    let member = replicas.members()[0].clone();
    let (server, labeler) = labeler(None, &[]);
    let (path, stop) = (
        format!("{LEASES}/{COORDINATOR_LEASE}"),
        CancellationToken::new(),
    );
    let (deposed, stopping) = (member.clone(), stop.clone());
    server.handle(Method::GET, &path, move |_| {
        deposed.limit_lease(Duration::ZERO);
        stopping.cancel();
        (
            200,
            Vec::new(),
            lease("neap-coordinator-0", leader_id(9, 3)),
        )
    });
    let (_sender, receiver) = watch::channel(leader_view(member.tenure().unwrap(), true));
    Box::pin(labeler.run(receiver, member, stop)).await;
    assert_eq!((server.count(&path), server.count(EVENTS)), (1, 0));
}

/// Starts and ends a leadership, and waits until the label was set and removed.
async fn label_is_removed(server: ApiServer, labeler: LeaderLabeler) {
    let replicas = Replicas::formed(1).await;
    let member = replicas.members()[0].clone();
    let id = member.tenure().unwrap();
    let (sender, receiver) = watch::channel(leader_view(id, true));
    let stop = CancellationToken::new();
    let running = tokio::spawn(labeler.run(receiver, member, stop.clone()));
    let pod = format!("{PODS}/neap-coordinator-1");
    let written_label = |server: &ApiServer| {
        (server.count(&pod) > 0)
            .then(|| server.last(&pod).body["metadata"]["labels"][ROLE_LABEL].clone())
    };
    let until_label = |expected: Value| {
        let server = server.clone();
        async move {
            let written = async {
                while written_label(&server).as_ref() != Some(&expected) {
                    tokio::task::yield_now().await;
                }
            };
            tokio::time::timeout(Duration::from_secs(60), written).await
        }
    };
    until_label(json!("leader"))
        .await
        .expect("the label is set");
    sender.send_replace(leader_view(id, false));
    until_label(Value::Null)
        .await
        .expect("the label is removed");
    stop.cancel();
    running.await.unwrap();
}

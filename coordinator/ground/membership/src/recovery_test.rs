//! Members of real clusters decide whether to recover them. Pods and the StatefulSet are on a fake API server.

use std::collections::BTreeMap;
use std::sync::Mutex;

use axum::http::Method;
use neap_fakes::{Answer, ApiServer, Sent, status};
use neap_kube_access::RECOVER_ANNOTATION;
use neap_units::clock::ManualClock;
use serde_json::{Value, json};

use super::*;
use crate::RecoveryRequest;

#[path = "../../consensus/tests/common/mod.rs"]
mod common;
use common::Cluster;
use common::cluster::{DEADLINE, wait};

#[path = "fence_test.rs"]
mod fence;
#[path = "lease_limiter_test.rs"]
mod lease_limiter;

const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/neap/statefulsets/member";
const CLAIM: &str = "neap.dev/recover-claim";
const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/neap/leases/neap-coordinator";
const PODS: &str = "/api/v1/namespaces/neap/pods";

/// The objects of the API server.
#[derive(Default)]
struct Objects {
    resource_version: u64,
    recover: Option<String>,
    claim: Option<String>,
    /// Indexes of the replicas whose pods are new, once for each replacement.
    new_pods: Vec<usize>,
}

impl Objects {
    fn stateful_set(&self) -> Value {
        let request = self.recover.iter().map(|value| (RECOVER_ANNOTATION, value));
        let claim = self.claim.iter().map(|value| (CLAIM, value));
        let annotations: BTreeMap<_, _> = request.chain(claim).collect();
        json!({
            "metadata": {
                "name": "member",
                "resourceVersion": self.resource_version.to_string(),
                "annotations": annotations,
            },
            "spec": {"replicas": 3},
        })
    }

    fn uid(&self, replica: usize) -> String {
        let replacements = self.new_pods.iter().filter(|new| **new == replica);
        format!("{replica}.{}", replacements.count())
    }

    /// Replaces a pod. Its process continues, as on a node that is cut off.
    fn delete(&mut self, replica: usize, request: &Sent) -> Answer {
        assert_eq!(request.body["preconditions"]["uid"], self.uid(replica));
        assert_eq!(request.body["gracePeriodSeconds"], 0);
        self.new_pods.push(replica);
        (200, Vec::new(), json!({"metadata": {}}))
    }

    fn pods(&self) -> Value {
        let pods = (0..3).map(|replica| {
            let annotations = if self.new_pods.contains(&replica) {
                json!({})
            } else {
                json!({"neap.dev/member": "a.1/1"})
            };
            let (name, uid) = (format!("member-{replica}"), self.uid(replica));
            json!({"metadata": {"name": name, "uid": uid, "annotations": annotations}})
        });
        json!({"metadata": {}, "items": pods.collect::<Vec<_>>()})
    }

    /// Sets the annotation if the resource version is the current one.
    fn patch(&mut self, request: &Sent) -> Answer {
        let metadata = &request.body["metadata"];
        let current = self.resource_version.to_string();
        if metadata["resourceVersion"] != current {
            return (409, Vec::new(), status(409, "Conflict", "it has changed"));
        }
        self.resource_version += 1;
        let value = &metadata["annotations"][RECOVER_ANNOTATION];
        self.recover = value.as_str().map(str::to_owned);
        self.claim = metadata["annotations"][CLAIM].as_str().map(str::to_owned);
        (200, Vec::new(), self.stateful_set())
    }
}

/// A reconciler with its own connection to the API server, and a clock that the test advances.
struct Observer {
    reconciler: Reconciler,
    clock: ManualClock,
    server: ApiServer,
}

impl Observer {
    fn new(cluster: &Cluster, replica: usize, objects: &Arc<Mutex<Objects>>) -> Self {
        let (server, client) = ApiServer::new();
        let read = |view: fn(&Objects) -> Value| {
            let objects = objects.clone();
            move |_: &Sent| (200, Vec::new(), view(&objects.lock().unwrap()))
        };
        server.handle(Method::GET, STATEFUL_SET, read(Objects::stateful_set));
        server.handle(Method::GET, PODS, read(Objects::pods));
        for pod in 0..3 {
            let (objects, path) = (objects.clone(), format!("{PODS}/member-{pod}"));
            server.handle(Method::DELETE, &path, move |request| {
                objects.lock().unwrap().delete(pod, request)
            });
        }
        let patched = objects.clone();
        server.handle(
            Method::PATCH,
            &format!("{STATEFUL_SET}/status"),
            move |request| patched.lock().unwrap().patch(request),
        );
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let shared: Arc<dyn Clock> = Arc::new(clock.clone());
        let stateful_set = StatefulSetClient::new(client, shared.clone(), "neap", "member");
        let policy = Policy::new(&cluster.replicas[replica].name, 0..3);
        let consensus = cluster.member(replica).clone();
        Self {
            reconciler: Reconciler::new(consensus, stateful_set, policy, shared),
            clock,
            server,
        }
    }

    /// Reconciles after another 15 s.
    async fn reconcile(&mut self) -> Option<Exit> {
        self.clock.advance(Duration::from_secs(15));
        self.reconciler.reconcile().await
    }

    /// Reconciles for the time in which a survivor would recover the cluster, and longer.
    async fn reconcile_for_a_minute(&mut self) {
        for _ in 0..4 {
            assert_eq!(self.reconcile().await, None);
        }
    }

    /// Reconciles until the service has to stop.
    async fn reconcile_until_exit(&mut self) -> Exit {
        let reconciling = async {
            loop {
                if let Some(exit) = self.reconcile().await {
                    return exit;
                }
            }
        };
        let exit = tokio::time::timeout(DEADLINE, reconciling).await;
        exit.unwrap_or_else(|_| panic!("{}", self.reconciler.problems.last))
    }

    /// Reconciles until the problem that was logged last contains `text`.
    async fn reconcile_until_problem(&mut self, text: &str) {
        let reported = async {
            while !self.reconciler.problems.last.contains(text) {
                assert_eq!(self.reconcile().await, None);
            }
        };
        let reported = tokio::time::timeout(DEADLINE, reported).await;
        assert!(reported.is_ok(), "{}", self.reconciler.problems.last);
    }
}

/// Starts a cluster of three with some committed values and a snapshot.
async fn start_cluster() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.snapshot_every = 20;
    for replica in 0..3 {
        cluster.open(replica).await;
    }
    cluster.wait_voters(3).await;
    for value in 0..50 {
        cluster.propose(value).await;
    }
    cluster.wait_equal().await;
    cluster
}

/// Stops a replica, and starts it in a new pod with an empty disk.
async fn replace(cluster: &mut Cluster, replica: usize, objects: &Mutex<Objects>) {
    cluster.close(replica).await;
    start_new_pod(cluster, replica, objects).await;
}

async fn start_new_pod(cluster: &mut Cluster, replica: usize, objects: &Mutex<Objects>) {
    std::fs::remove_dir_all(&cluster.replicas[replica].dir).unwrap();
    cluster.open(replica).await;
    objects.lock().unwrap().new_pods.push(replica);
}

/// Recovers the cluster from a replica, as its process does. Returns the new id of the cluster.
async fn recover_from(cluster: &mut Cluster, survivor: usize) -> String {
    let former = cluster.member(survivor).status().cluster;
    cluster.close(survivor).await;
    let replica = &cluster.replicas[survivor];
    let address = replica.address.to_string();
    let recovered = neap_consensus::recover(&replica.dir, &former, &replica.name, &address);
    cluster.open(survivor).await;
    recovered.unwrap().cluster
}

async fn wait_until_leaderless(cluster: &Cluster, replica: usize) {
    wait("a replica without a leader", || {
        let member = cluster.member(replica);
        let contact = member.status().last_contact;
        let is_lost = contact.is_none_or(|elapsed| elapsed >= LEADER_LOST_AFTER);
        (is_lost && member.raft_tenure().is_none()).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_survivor_continues_the_cluster_with_two_empty_replacements() {
    let mut cluster = start_cluster().await;
    let objects = Arc::default();
    let survivor = (cluster.wait_leader().await + 1) % 3;
    let former = cluster.member(survivor).status();
    assert!(former.snapshot_index > 0, "{former:?}");
    let mut observer = Observer::new(&cluster, survivor, &objects);
    for replica in (0..3).filter(|replica| *replica != survivor) {
        replace(&mut cluster, replica, &objects).await;
    }
    let exit = observer.reconcile_until_exit().await;
    let name = cluster.replicas[survivor].name.clone();
    let request = RecoveryRequest {
        cluster: former.cluster.clone(),
        pod: name,
    };
    assert_eq!(objects.lock().unwrap().recover, Some(request.to_string()));
    assert_eq!(exit, Exit::Recover(request));

    let recovered = recover_from(&mut cluster, survivor).await;
    cluster.wait_voters(3).await;
    cluster.propose(50).await;
    assert_eq!(cluster.wait_equal().await, (0..=50).collect::<Vec<u64>>());
    for replica in 0..3 {
        assert_eq!(cluster.member(replica).status().cluster, recovered);
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_is_recovered_although_a_replacement_joined_before_the_leader_was_lost() {
    let mut cluster = start_cluster().await;
    let objects = Arc::default();
    let leader = cluster.wait_leader().await;
    let (replaced, survivor) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.close(replaced).await;
    // Cut off while it stores its id, so that it does not become a voter.
    let (links, once) = (cluster.links.clone(), std::sync::Once::new());
    *cluster.replicas[replaced].before_commit.lock().unwrap() = Some(Arc::new(move || {
        once.call_once(|| links.isolate(replaced, 3));
        Ok(())
    }));
    start_new_pod(&mut cluster, replaced, &objects).await;
    let mut leadership = cluster.member(replaced).leadership();
    let joined = leadership.wait_for(|leadership| leadership.node.is_some());
    assert!(joined.await.is_ok());
    // The survivor then leads without a majority, and the new member follows it.
    let elected = cluster.member(leader).hand_over().await;
    assert_eq!(elected.ok(), cluster.member(survivor).status().node);
    replace(&mut cluster, leader, &objects).await;
    cluster.links.heal();

    let mut observer = Observer::new(&cluster, survivor, &objects);
    let exit = observer.reconcile_until_exit().await;
    assert!(matches!(exit, Exit::Recover(_)), "{exit:?}");
    let recovered = recover_from(&mut cluster, survivor).await;
    // The new member belongs to the former cluster. Kubernetes starts it again.
    let stopped = cluster.member(replaced).clone();
    let reason = tokio::time::timeout(DEADLINE, stopped.stopped()).await;
    assert!(reason.as_ref().unwrap().contains(&recovered), "{reason:?}");
    cluster.close(replaced).await;
    cluster.open(replaced).await;
    cluster.wait_voters(3).await;
    assert_eq!(cluster.wait_equal().await, (0..50).collect::<Vec<u64>>());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_survivor_that_was_not_first_does_not_recover_the_cluster() {
    let mut cluster = start_cluster().await;
    let objects = Arc::default();
    let survivor = (cluster.wait_leader().await + 1) % 3;
    let mut observer = Observer::new(&cluster, survivor, &objects);
    for replica in (0..3).filter(|replica| *replica != survivor) {
        replace(&mut cluster, replica, &objects).await;
    }
    let other = format!("{}@member-9", cluster.member(survivor).status().cluster);
    let (first, request) = (objects.clone(), other.clone());
    observer.server.handle(
        Method::PATCH,
        &format!("{STATEFUL_SET}/status"),
        move |patch| {
            let mut objects = first.lock().unwrap();
            objects.resource_version += 1;
            objects.recover = Some(request.clone());
            objects.patch(patch)
        },
    );
    observer
        .reconcile_until_problem("cannot request the recovery")
        .await;
    observer.reconcile_for_a_minute().await;
    assert_eq!(objects.lock().unwrap().recover, Some(other));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_are_only_cut_off_never_form_a_second_cluster() {
    let mut cluster = start_cluster().await;
    let objects = Arc::<Mutex<Objects>>::default();
    let cluster_id = cluster.member(0).status().cluster;

    // The leader is cut off from the others, which elect another one.
    let leader = cluster.wait_leader().await;
    let mut observer = Observer::new(&cluster, leader, &objects);
    cluster.links.isolate(leader, 3);
    wait_until_leaderless(&cluster, leader).await;
    observer.reconcile_until_problem("does not answer").await;
    observer.reconcile_for_a_minute().await;
    cluster.propose(50).await;
    cluster.links.heal();
    cluster.wait_voters(3).await;

    // Nobody reaches anybody. One of them does not reach the API server either.
    for replica in 0..3 {
        cluster.links.isolate(replica, 3);
    }
    for replica in 0..3 {
        wait_until_leaderless(&cluster, replica).await;
        let mut observer = Observer::new(&cluster, replica, &objects);
        if replica == 0 {
            observer.server.fail(STATEFUL_SET, 503);
            observer
                .reconcile_until_problem("cannot read the StatefulSet")
                .await;
        }
        observer.reconcile_for_a_minute().await;
    }
    cluster.links.heal();
    cluster.wait_voters(3).await;

    // Two are cut off from each other while the third is replaced. Both reach the new one.
    cluster.links.cut(1, 2);
    cluster.links.cut(2, 1);
    replace(&mut cluster, 0, &objects).await;
    for replica in [1, 2] {
        wait_until_leaderless(&cluster, replica).await;
        let mut observer = Observer::new(&cluster, replica, &objects);
        observer.reconcile_until_problem("does not answer").await;
        observer.reconcile_for_a_minute().await;
    }
    cluster.links.heal();
    cluster.wait_voters(3).await;

    assert_eq!(objects.lock().unwrap().recover, None);
    cluster.propose(51).await;
    assert_eq!(cluster.wait_equal().await, (0..=51).collect::<Vec<u64>>());
    for replica in 0..3 {
        assert_eq!(cluster.member(replica).status().cluster, cluster_id);
    }
    cluster.shutdown().await;
}

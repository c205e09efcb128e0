//! The real watches, recommender and rule, on a fake API server. Without a fake agent, pods can only grow.

mod consolidation;
mod evictions;
mod golden;
mod real_vpa;
mod resizes;
mod status;

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use neap_cluster::ClusterCache;
use neap_cluster::partial::PodConverter;
use neap_consensus::leader_view_channel;
use neap_control::ApiClient;
use neap_control::testing::{FakeLease, Role};
use neap_fakes::ApiServer;
use neap_kube_access::{Discovery, ObjectWatcher, Scope};
use neap_recommender::{Recommender, RecommenderParts, SizeSettings, WorkloadKey, write_file};
use neap_replicas::Replicas;
use neap_signals::{SignalLimits, SignalStore};
use neap_size::ContainerHistory;
use neap_tasks::spawn;
use neap_units::clock::{BootTime, Clock, ManualClock};
use neap_units::{ObjectKey, Timestamp};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::ResizerContext;
use crate::reconcile::{Memory, reconcile};
use crate::vpa::Vpa;

const VPAS: &str = "/apis/autoscaling.k8s.io/v1/verticalpodautoscalers";
const STATUS: &str =
    "/apis/autoscaling.k8s.io/v1/namespaces/shop/verticalpodautoscalers/web/status";
const RESIZE: &str = "/api/v1/namespaces/shop/pods/web-0/resize";
const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/shop/events";
const NOW: &str = "2026-11-22T10:00:00Z";
const YESTERDAY: &str = "2026-11-21T10:00:00Z";
const MINUTE: Duration = Duration::from_mins(1);

/// The StatefulSet `shop/web`, whose only pod has used 500m for two days and requests 100m.
struct Test {
    server: ApiServer,
    client: neap_kube_access::Client,
    context: Arc<ResizerContext>,
    clock: ManualClock,
    store: Arc<SignalStore>,
    lease: FakeLease,
    object: Value,
    memory: Memory,
    _kept: (Replicas, TempDir),
}

fn vpa(name: &str) -> Value {
    json!({
        "metadata": {"namespace": "shop", "name": name, "uid": name, "generation": 1, "creationTimestamp": NOW},
        "spec": {"targetRef": {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web"}},
    })
}

fn pod(name: &str) -> Value {
    json!({
        "metadata": {"namespace": "shop", "name": name, "uid": format!("uid-{name}"), "resourceVersion": "7",
            "labels": {"app": "web"}, "managedFields": [{"manager": "kubelet"}],
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "uid": "1", "controller": true}]},
        "spec": {"nodeName": "node", "containers": [
            {"name": "app", "resources": {"requests": {"cpu": "100m", "memory": "300Mi"}, "limits": {"cpu": "200m"}}}]},
        "status": {"phase": "Running", "qosClass": "Burstable", "startTime": YESTERDAY,
            "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [{"name": "app", "containerID": format!("containerd://{:064}", 1), "state": {"running": {}}}]},
    })
}

async fn eventually(holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(MINUTE, waiting).await.unwrap();
}

async fn recommender(
    cache: &Arc<ClusterCache>,
    store: &Arc<SignalStore>,
    clock: &Arc<dyn Clock>,
    resizes: bool,
) -> (Arc<Recommender>, (Replicas, TempDir)) {
    let (replicas, folder) = (Replicas::formed(1).await, TempDir::new().unwrap());
    let parts = RecommenderParts {
        cache: cache.clone(),
        store: store.clone(),
        leader_view: leader_view_channel(&replicas.members()[0]).subscribe(),
        metrics: Arc::default(),
        clock: clock.clone(),
    };
    let mut history = ContainerHistory::default();
    for minute in -2 * 24 * 60..0 {
        history.add_cpu(
            Timestamp::from_millis(clock.wall().as_millisecond() + minute * 60_000),
            500,
            MINUTE,
        );
    }
    let workload = WorkloadKey::new("shop", "StatefulSet", "web");
    write_file(folder.path(), [(workload, vec![("app".into(), history)])]).unwrap();
    let recommender = Recommender::new(
        SizeSettings {
            resizes,
            ..SizeSettings::default()
        },
        parts,
    );
    spawn(
        "test",
        recommender
            .clone()
            .keep_on_disk(Some(folder.path().into()), Default::default()),
    );
    recommender.wait_for_copy().await;
    (recommender, (replicas, folder))
}

impl Test {
    async fn new(resizes: bool) -> Self {
        Self::with(resizes, |_| {}).await
    }

    async fn with(resizes: bool, prepare: impl FnOnce(&ApiServer)) -> Self {
        let (server, client) = ApiServer::new();
        server.watch(VPAS, vec![vpa("web")]);
        for path in [STATUS, RESIZE] {
            server.handle(Method::PATCH, path, |_| (200, vec![], json!({})));
        }
        prepare(&server);
        let manual = ManualClock::new(BootTime::default() + MINUTE * 60, NOW.parse().unwrap());
        let clock: Arc<dyn Clock> = Arc::new(manual.clone());
        let cache = Arc::new(ClusterCache::new());
        let store = SignalStore::new(SignalLimits::default());
        let (recommender, kept) = Box::pin(recommender(&cache, &store, &clock, resizes)).await;
        let lease = FakeLease::default();
        let context = Arc::new(ResizerContext {
            api: ApiClient::new(client.clone(), clock.clone(), "neap-0", lease.lease()),
            discovery: Discovery::new(client.clone(), clock.clone()),
            cache: cache.clone(),
            watches: Arc::default(),
            recommender,
            settle: MINUTE * 5,
            tolerance: 0.1,
            control: lease.control(clock.clone()),
            metrics: Arc::default(),
            clock: clock.clone(),
        });
        // Their clock stands still, because the fake sends no bookmarks.
        let clock = Arc::new(ManualClock::new(clock.boottime(), clock.wall()));
        let watcher = ObjectWatcher {
            client: client.clone(),
            scope: Scope::Cluster,
            cache,
            clock,
            stop: Default::default(),
        };
        let shared = context.clone();
        spawn("test", async move {
            shared.watches.run(&watcher, &shared.metrics).await
        });

        let test = Self {
            server,
            client,
            context,
            clock: manual,
            store,
            lease,
            object: vpa("web"),
            memory: Memory::default(),
            _kept: kept,
        };
        test.apply_pod(pod("web-0"));
        eventually(|| {
            let limit_ranges = &test.context.watches.limit_ranges;
            test.watched("web").is_some()
                && !test.objection("other").contains("not listed yet")
                && limit_ranges.lock().are_current(&"shop".into())
        })
        .await;
        test
    }

    fn watched(&self, name: &str) -> Option<Arc<Vpa>> {
        self.context
            .watches
            .objects
            .lock()
            .get(&ObjectKey::new("shop", name))
    }

    fn objection(&self, namespace: &str) -> String {
        self.context
            .real_vpa_in(&namespace.into())
            .unwrap_or_default()
    }

    fn apply_pod(&self, pod: Value) {
        let pod = PodConverter::default().convert_json(pod).unwrap();
        self.context.cache.apply_pod(Arc::new(pod));
    }

    /// Returns once the watch has delivered the event.
    async fn send(&self, event: &str, object: &Value) {
        let name = object["metadata"]["name"].as_str().unwrap();
        let version = || self.watched(name).map(|vpa| vpa.resource_version.clone());
        let before = version();
        self.server.tell(VPAS, event, object.clone());
        eventually(|| version() != before).await;
    }

    async fn set_spec(&mut self, field: &str, value: Value) {
        self.object["spec"][field] = value;
        let generation = &mut self.object["metadata"]["generation"];
        *generation = json!(generation.as_i64().unwrap() + 1);
        self.send("MODIFIED", &self.object).await;
    }

    /// Returns the reason of the verdict, if there is one. A written status returns through the watch.
    async fn reconcile(&mut self) -> String {
        let (vpa, writes) = (self.watched("web").unwrap(), self.server.count(STATUS));
        let outcome = Box::pin(reconcile(
            &self.context,
            &vpa,
            &mut self.memory,
            BootTime::default(),
        ))
        .await;
        self.context.control.flush_events(&self.context.api).await;
        if self.server.count(STATUS) > writes {
            self.object["status"] = self.server.last(STATUS).body["status"].take();
            self.send("MODIFIED", &self.object).await;
        }
        outcome.verdict.unwrap_or_default().reason
    }

    fn condition(&self, kind: &str, field: &str) -> &str {
        let mut conditions = self.object["status"]["conditions"]
            .as_array()
            .unwrap()
            .iter();
        let found = conditions.find(|condition| condition["type"] == kind);
        found.map_or("", |condition| condition[field].as_str().unwrap())
    }

    fn writes(&self) -> usize {
        self.server.all(&Method::PATCH).len() + self.server.all(&Method::POST).len()
    }
}

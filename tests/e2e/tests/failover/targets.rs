//! Targets whose load can be increased, and checks of all scale writes that they received. The writes come from the API
//! server's audit log.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::stream::{self, StreamExt, TryStreamExt};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, ResourceExt};
use neap_e2e::{Bed, Probe, ScaleWrite, paused_deployment, ready_if, scaled_object, until};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use crate::late::{Suspension, order_writes};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const MINUTE: Duration = Duration::from_secs(60);
/// Number of targets that are scaled after each fault.
pub(crate) const TARGETS: usize = 100;
pub(crate) const COORDINATORS: usize = 3;
const MAX: i64 = 500;
/// After a head start, Neap collects small additions for this long.
const COLLECTING_TIME: Duration = Duration::from_secs(2);

/// Waits until the leader receives reports from the agent of the single node.
pub(crate) async fn await_agents(bed: &Bed) -> Result<()> {
    until("an agent on each node", 3 * MINUTE, || async {
        let status: Value = serde_json::from_str(&bed.get("/api/v1/status").await?)?;
        let nodes = (
            status["nodes"]["known"].clone(),
            status["nodes"]["fresh"].clone(),
        );
        ready_if(nodes, |(all, fresh)| *all == 1 && fresh == all)
    })
    .await?;
    Ok(())
}

/// A ScaledObject that has one replica for each pod with the label `load=LOAD`. It scales up at once, and down after
/// `down_after` seconds.
pub(crate) fn scale_by_pod_count(name: &str, load: &str, down_after: u32) -> Value {
    let trigger = json!([{"type": "kubernetes-workload",
                          "metadata": {"podSelector": format!("load={load}"), "value": "1"}}]);
    let behavior = json!({
        // From ten replicas on, one more is within the default tolerance.
        "scaleUp": {"tolerance": "0", "policies": [{"type": "Pods", "value": 100, "periodSeconds": 1}]},
        "scaleDown": {"stabilizationWindowSeconds": down_after,
                      "policies": [{"type": "Pods", "value": 100, "periodSeconds": 1}]},
    });
    let rest = json!({
        "minReplicaCount": 1,
        "maxReplicaCount": MAX,
        "pollingInterval": 1,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": behavior}},
    });
    scaled_object(name, "Deployment", name, trigger, rest)
}

pub(crate) fn target_name(n: usize) -> String {
    format!("target-{n}")
}

/// A pod that cannot be scheduled. It is counted, but uses no resources.
pub(crate) fn counted_pod(name: &str, load: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"load": load}},
        "spec": {
            "nodeSelector": {"neap.dev/nowhere": "true"},
            "containers": [{"name": "none", "image": "localhost/none:none"}],
        },
    })
}

/// Creates paused Deployments that all follow the pods with the label `load=all`.
pub(crate) async fn create_targets(bed: &Bed, ns: &str, count: usize) -> Result<()> {
    stream::iter((0..count).map(target_name))
        .map(|name| async move {
            bed.apply(ns, &paused_deployment(&name, 1)).await?;
            bed.apply(ns, &scale_by_pod_count(&name, "all", 300)).await
        })
        .buffer_unordered(8)
        .try_collect()
        .await
}

/// Targets in their own namespace.
pub(crate) struct Targets {
    pub(crate) bed: Bed,
    pub(crate) ns: &'static str,
    pub(crate) pods: Api<Pod>,
    /// Number of pods with the label `load=all`, which is the replica count that every target needs.
    pub(crate) load: i64,
    began: Timestamp,
    /// When all targets had followed the last increase of the load.
    scaled_at: Instant,
    /// Periods in which a coordinator was suspended.
    pub(crate) suspensions: Vec<Suspension>,
}

impl Targets {
    pub(crate) async fn start(ns: &'static str) -> Result<Self> {
        let bed = Bed::connect().await?;
        bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
        bed.namespace(ns).await?;
        let mut this = Self {
            pods: Api::namespaced(bed.client.clone(), ns),
            bed: bed.clone(),
            ns,
            load: 0,
            began: Timestamp::now(),
            scaled_at: Instant::now(),
            suspensions: Vec::new(),
        };
        create_targets(&bed, ns, TARGETS).await?;
        this.increase_load().await?;
        this.increase_load().await?;
        this.await_scaled().await?;
        this.create_guarded().await?;
        Ok(this)
    }

    /// Creates a [`counted_pod`].
    pub(crate) async fn create_pod(&self, name: &str, load: &str) -> Result<()> {
        let pod = serde_json::from_value(counted_pod(name, load))?;
        self.pods.create(&PostParams::default(), &pod).await?;
        Ok(())
    }

    /// Creates one more pod, so that every target needs one more replica.
    pub(crate) async fn increase_load(&mut self) -> Result<()> {
        self.load += 1;
        self.create_pod(&format!("load-{}", self.load), "all").await
    }

    /// Deletes all load pods but one, so that every target needs one replica after its stabilisation window.
    pub(crate) async fn remove_load(&mut self) -> Result<()> {
        let params = DeleteParams::default().grace_period(0);
        for n in 2..=self.load {
            self.pods.delete(&format!("load-{n}"), &params).await?;
        }
        self.load = 1;
        Ok(())
    }

    /// Waits until every target has the replicas that the load needs.
    pub(crate) async fn await_scaled(&mut self) -> Result<()> {
        let deployments = self.bed.objects("apps/v1", "Deployment", self.ns)?;
        until("replicas of every target", MINUTE, || async {
            let all = deployments.list(&ListParams::default()).await?;
            let unscaled: Vec<String> = all
                .iter()
                .filter(|deployment| deployment.name_any().starts_with("target-"))
                .filter(|deployment| deployment.data["spec"]["replicas"] != self.load)
                .map(|deployment| {
                    format!(
                        "{}: {}",
                        deployment.name_any(),
                        deployment.data["spec"]["replicas"]
                    )
                })
                .collect();
            ready_if(unscaled, Vec::is_empty)
        })
        .await?;
        self.scaled_at = Instant::now();
        Ok(())
    }

    /// Waits until one more replica would be written at once, so that the time after a fault is only that of the fault.
    pub(crate) async fn await_end_of_collecting(&self) {
        sleep_until(self.scaled_at + COLLECTING_TIME).await;
    }

    /// Returns the first request for the current replica count of each target, whether it was accepted or not: on a
    /// busy machine, the API server may take longer than a lease lasts.
    pub(crate) async fn first_requests(&self, since: Timestamp) -> Result<Vec<ScaleWrite>> {
        until("the writes in the audit log", 20 * SECOND, || async {
            let requests = self.bed.audit.scale_requests_in(self.ns, since)?;
            let mut first: BTreeMap<String, ScaleWrite> = BTreeMap::new();
            for request in requests {
                if request.replicas == self.load && request.name.starts_with("target-") {
                    first.entry(request.name.clone()).or_insert(request);
                }
            }
            let first: Vec<ScaleWrite> = first.into_values().collect();
            ready_if(first, |first| first.len() == TARGETS)
        })
        .await
    }

    /// Checks the writes of all targets over the whole test. Returns the number of late writes.
    pub(crate) async fn check(&self) -> Result<usize> {
        // Some requests may still be in progress, and rejected ones are repeated.
        let mut writes = until("a write of every target", MINUTE, || async {
            let mut requests: BTreeMap<String, Vec<ScaleWrite>> = BTreeMap::new();
            for request in self.bed.audit.scale_requests_in(self.ns, self.began)? {
                requests
                    .entry(request.name.clone())
                    .or_default()
                    .push(request);
            }
            let is_written = |name: &String| {
                requests
                    .get(name)
                    .is_some_and(|all| all.iter().any(|write| !write.rejected()))
            };
            let unwritten = (0..TARGETS).map(target_name).find(|name| !is_written(name));
            Ok(match unwritten {
                None => Probe::Ready(requests),
                Some(name) => Probe::Pending(format!("no write of {name}")),
            })
        })
        .await?;
        let accepted = |requests: &[ScaleWrite]| -> Vec<ScaleWrite> {
            requests
                .iter()
                .filter(|request| request.accepted())
                .cloned()
                .collect()
        };
        let mut late = 0;
        for n in 0..TARGETS {
            let name = target_name(n);
            let requests = writes.remove(&name).unwrap_or_default();
            let accepted = accepted(&requests);
            for write in &accepted {
                ensure!((1..=MAX).contains(&write.replicas), "{name}: {write:?}");
            }
            let order = order_writes(&name, &accepted, &requests, &self.suspensions)?;
            late += order.late;
            // The load only increased: a lower count would mean that the leader had lost data.
            let timely = order.timely.iter();
            let replicas: Vec<i64> = timely.map(|write| write.replicas).collect();
            ensure!(replicas.is_sorted(), "{name} was scaled down: {replicas:?}");
        }
        for requests in writes.values_mut() {
            requests.retain(ScaleWrite::accepted);
        }
        self.check_guarded(&mut writes).await?;
        Ok(late)
    }
}

//! One of two equal Deployments with equal HPAs. The controller scales one, and Neap adopts the HPA of the other.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use neap_e2e::{Load, LoadReport, Probe, Workload, drive, service};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::app::{App, Metric, NAME, TIMEOUT, Writer, poll};

pub(super) const FIRST_REPLICAS: i64 = 4;
const MAX_REPLICAS: i64 = 16;
const REQUESTS_PER_SECOND: f64 = 6.0;
/// Test pods are ready at once. Without this, a rollout could end between two syncs.
const MIN_READY_SECONDS: u32 = 20;
/// Usage as a share of the target: the tolerance of an HPA. A fifth pod that counts as load exceeds it.
const NEAR_TARGET: RangeInclusive<f64> = 0.9..=1.1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resource {
    /// Each pod holds the same amount, however many there are.
    Memory,
    /// The ready pods share a steady rate of requests.
    Cpu,
}

impl Resource {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Cpu => "cpu",
        }
    }

    /// Returns a Deployment whose pods use about 70 % of their request. It has the default surge.
    pub(super) fn deployment(self) -> Value {
        let (args, requests) = match self {
            Self::Memory => (["hold", "32"], json!({"cpu": "10m", "memory": "47Mi"})),
            Self::Cpu => (["serve", "--cpu-ms=6"], json!({"cpu": "16m"})),
        };
        let mut object = Workload {
            name: NAME,
            kind: "Deployment",
            args: &args,
            replicas: FIRST_REPLICAS as i32,
            cpu_request: None,
        }
        .object();
        object["spec"]["minReadySeconds"] = MIN_READY_SECONDS.into();
        let container = &mut object["spec"]["template"]["spec"]["containers"][0];
        container["resources"] = json!({"requests": requests});
        // Its process would count as load.
        container["startupProbe"] = Value::Null;
        object
    }

    fn metrics(self, target_percent: i64) -> Value {
        let target = json!({"type": "Utilization", "averageUtilization": target_percent});
        json!([{"type": "Resource", "resource": {"name": self.name(), "target": target}}])
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Counts {
    /// `spec.replicas` of the Deployment.
    pub(super) replicas: i64,
    /// Its pods that have the latest template.
    pub(super) updated: i64,
    /// The pods under its selector that run, and are not terminating.
    pub(super) running: i64,
    /// Those of them that are ready.
    pub(super) ready: i64,
}

pub(super) struct Twin {
    pub(super) app: App,
    pub(super) resource: Resource,
    owner: Writer,
    _requests: JoinSet<LoadReport>,
}

impl Twin {
    /// Starts the pods, their load, and an HPA that only measures until [`Self::autoscale`].
    pub(super) async fn start(case: &str, resource: Resource, owner: Writer) -> Result<Self> {
        let mut app = App::empty(&format!("{case}-{owner:?}"), Metric::Cpu).await?;
        let App { bed, namespace, .. } = &app;
        app.apply(&resource.deployment()).await?;
        bed.await_ready("Deployment", namespace, NAME, TIMEOUT)
            .await?;
        let mut requests = JoinSet::new();
        if resource == Resource::Cpu {
            app.apply(&service(NAME)).await?;
            bed.await_answer(namespace, NAME).await?;
            requests.spawn(drive(Load {
                to: bed.cluster_address(namespace, NAME).await?,
                rate: REQUESTS_PER_SECOND,
                time: Duration::MAX,
            }));
        }
        let mut hpa = app.hpa();
        hpa["spec"]["minReplicas"] = FIRST_REPLICAS.into();
        hpa["spec"]["maxReplicas"] = FIRST_REPLICAS.into();
        // The usage is below this target, so no higher recommendation enters the stabilization window.
        hpa["spec"]["metrics"] = resource.metrics(200);
        app.apply(&hpa).await?;
        if owner == Writer::Neap {
            app.adopt().await?;
        }
        Ok(Self {
            app,
            resource,
            owner,
            _requests: requests,
        })
    }

    pub(super) async fn autoscale(&self, target_percent: i64) -> Result<()> {
        self.edit_hpa(target_percent, MAX_REPLICAS).await
    }

    async fn edit_hpa(&self, target_percent: i64, max_replicas: i64) -> Result<()> {
        let metrics = self.resource.metrics(target_percent);
        let patch = json!({"spec": {"maxReplicas": max_replicas, "metrics": metrics}});
        self.app.edit_hpa(patch).await
    }

    /// Returns the owner's latest reading, in percent of the requests.
    pub(super) async fn utilization(&self) -> Result<i64> {
        let App { bed, namespace, .. } = &self.app;
        let (answer, pointer) = match self.owner {
            Writer::Controller => {
                let hpas = bed.objects("autoscaling/v2", "HorizontalPodAutoscaler", namespace)?;
                (
                    hpas.get(NAME).await?.data,
                    "/status/currentMetrics/0/resource/current/averageUtilization",
                )
            }
            Writer::Neap => {
                let path = format!("/api/v1/hpas/{namespace}/{NAME}?change=none");
                (
                    serde_json::from_str(&bed.get(&path).await?)?,
                    "/latest/evaluation/why/triggers/0/outcome/Proposed/value/Utilization",
                )
            }
        };
        let percent = answer.pointer(pointer).and_then(Value::as_i64);
        percent.with_context(|| format!("no reading in {namespace}: {answer}"))
    }

    pub(super) async fn counts(&self) -> Result<Counts> {
        let App { bed, namespace, .. } = &self.app;
        let deployments = bed.objects("apps/v1", "Deployment", namespace)?;
        let deployment = deployments.get(NAME).await?.data;
        let pods = bed.pods(namespace, &format!("app={NAME}")).await?;
        let running = pods
            .iter()
            .filter(|pod| pod.metadata.deletion_timestamp.is_none())
            .filter_map(|pod| pod.status.as_ref())
            .filter(|status| status.phase.as_deref() == Some("Running"));
        let ready = running
            .clone()
            .flat_map(|status| status.conditions.iter().flatten())
            .filter(|condition| condition.type_ == "Ready" && condition.status == "True");
        let replicas = deployment["spec"]["replicas"].as_i64();
        // The API server omits a zero.
        let updated = deployment["status"]["updatedReplicas"].as_i64();
        Ok(Counts {
            replicas: replicas.context("no spec.replicas")?,
            updated: updated.unwrap_or(0),
            running: running.count().try_into()?,
            ready: ready.count().try_into()?,
        })
    }

    /// Waits until the counts satisfy `ok`, and the owner's reading is what the load should give. Returns both.
    pub(super) async fn await_state(
        &self,
        what: &str,
        target_percent: i64,
        ok: impl Fn(Counts) -> bool,
    ) -> Result<(Counts, i64)> {
        poll(&format!("{what} in {}", self.app.namespace), || async {
            let (counts, percent) = (self.counts().await?, self.utilization().await?);
            let ratio = percent as f64 / target_percent as f64;
            let on_first_replicas = match self.resource {
                Resource::Memory => ratio,
                Resource::Cpu => ratio * counts.ready as f64 / FIRST_REPLICAS as f64,
            };
            ensure!(
                ok(counts) && NEAR_TARGET.contains(&on_first_replicas),
                "{counts:?}, at {percent} % with a target of {target_percent} %"
            );
            Ok(Probe::Ready((counts, percent)))
        })
        .await
    }

    /// Checks that the owner adds a replica for a far lower target, and that nobody else has ever tried to scale. An
    /// autoscaler that does nothing would also have kept its replicas.
    pub(super) async fn ensure_owned(&self) -> Result<()> {
        let replicas = self.counts().await?.replicas + 1;
        self.edit_hpa(10, replicas).await?;
        self.app.await_replicas(replicas).await?;
        self.app.ensure_writes(|write| self.owner.sent(write))
    }
}

//! A Deployment with a VerticalPodAutoscaler, in a namespace of its own.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use neap_e2e::{Bed, Probe, Workload, Write, first_container, ready_if, until};
use serde_json::{Value, json};

use crate::commands::{kubectl, neap};

/// Name of the Deployment, its container and its autoscalers.
pub(super) const NAME: &str = "app";
pub(super) const MIB: u64 = 1 << 20;
pub(super) const TIMEOUT: Duration = Duration::from_secs(150);
/// A little more than the suite's `size.settle`. What has not happened by then is not due.
pub(super) const SETTLE: Duration = Duration::from_secs(12);

/// Returns a Deployment with one replica of the test program.
pub(super) fn deployment(arguments: &str, resources: Value) -> Value {
    let args: Vec<_> = arguments.split(' ').collect();
    let mut object = Workload {
        name: NAME,
        kind: "Deployment",
        args: &args,
        replicas: 1,
        cpu_request: None,
    }
    .object();
    let container = &mut pod_spec(&mut object)["containers"][0];
    container["resources"] = resources;
    // Its process would count as usage.
    container["startupProbe"] = Value::Null;
    object
}

/// Returns a Deployment that requests 40m and 100Mi, and uses almost nothing.
pub(super) fn oversized() -> Value {
    deployment(
        "wait",
        json!({"requests": {"cpu": "40m", "memory": "100Mi"}}),
    )
}

pub(super) fn pod_spec(deployment: &mut Value) -> &mut Value {
    &mut deployment["spec"]["template"]["spec"]
}

/// Returns the spec of a VerticalPodAutoscaler with this policy for all containers.
pub(super) fn policy(mut fields: Value) -> Value {
    fields["containerName"] = json!("*");
    json!({"resourcePolicy": {"containerPolicies": [fields]}})
}

pub(super) fn mode(name: &str) -> Value {
    json!({"updatePolicy": {"updateMode": name}})
}

/// A container as its kubelet reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Container {
    /// Changes with a restart.
    pub(super) id: String,
    pub(super) millicores: u64,
    pub(super) bytes: u64,
    pub(super) memory_limit: Option<u64>,
}

impl Container {
    /// Returns `None` unless it runs.
    fn of(pod: &Pod) -> Option<Self> {
        let status = first_container(pod)?;
        status.state.as_ref()?.running.as_ref()?;
        let resources = json!(status.resources);
        Some(Self {
            id: status.container_id.clone()?,
            millicores: thousandths(&resources["requests"]["cpu"]).unwrap_or(0),
            bytes: bytes(&resources["requests"]["memory"]).unwrap_or(0),
            memory_limit: bytes(&resources["limits"]["memory"]),
        })
    }
}

fn thousandths(quantity: &Value) -> Option<u64> {
    let quantity: neap_units::Quantity = quantity.as_str()?.parse().ok()?;
    quantity.milli().get().try_into().ok()
}

pub(super) fn bytes(quantity: &Value) -> Option<u64> {
    Some(thousandths(quantity)? / 1000)
}

/// Returns the allocatable memory of a node.
pub(super) async fn memory_of(node: &str) -> Result<u64> {
    let quantity = kubectl(&format!(
        "get node {node} -o jsonpath={{.status.allocatable.memory}}"
    ))
    .await?;
    bytes(&json!(quantity)).context(quantity)
}

pub(super) struct App {
    pub(super) bed: Bed,
    pub(super) namespace: String,
    since: Timestamp,
}

impl App {
    /// Waits until the pods run. They have no VerticalPodAutoscaler yet.
    pub(super) async fn start(namespace: &str, deployment: &Value) -> Result<Self> {
        let app = Self {
            bed: Bed::connect().await?,
            namespace: format!("size-{namespace}"),
            since: Timestamp::now(),
        };
        app.bed.namespace(&app.namespace).await?;
        app.apply(deployment).await?;
        app.await_containers(|all| deployment["spec"]["replicas"] == all.len())
            .await?;
        Ok(app)
    }

    pub(super) async fn apply(&self, object: &Value) -> Result<()> {
        self.bed.apply(&self.namespace, object).await
    }

    pub(super) async fn add(&self, api_version: &str, kind: &str, spec: Value) -> Result<()> {
        self.apply(&json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": NAME}, "spec": spec})).await
    }

    pub(super) async fn set_vpa(&self, mut spec: Value) -> Result<()> {
        spec["targetRef"] = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": NAME});
        self.add("autoscaling.k8s.io/v1", "VerticalPodAutoscaler", spec)
            .await
    }

    pub(super) async fn scale(&self, replicas: usize) -> Result<()> {
        let patch = json!({"spec": {"replicas": replicas}});
        self.bed
            .merge("apps/v1", "Deployment", &self.namespace, NAME, patch)
            .await?;
        self.await_containers(|all| all.len() == replicas).await?;
        Ok(())
    }

    pub(super) async fn neap(&self, arguments: &str) -> Result<String> {
        neap(&format!("{arguments} -n {}", self.namespace)).await
    }

    pub(super) async fn kubectl(&self, arguments: &str) -> Result<String> {
        kubectl(&format!("-n {} {arguments}", self.namespace)).await
    }

    /// Returns the pods, the oldest first.
    pub(super) async fn pods(&self) -> Result<Vec<Pod>> {
        let mut pods = self
            .bed
            .pods(&self.namespace, &format!("app={NAME}"))
            .await?;
        pods.sort_by_key(|pod| pod.metadata.creation_timestamp.clone());
        Ok(pods)
    }

    /// Returns the running containers, in the order of their pods.
    pub(super) async fn containers(&self) -> Result<Vec<Container>> {
        Ok(self
            .pods()
            .await?
            .iter()
            .filter_map(Container::of)
            .collect())
    }

    pub(super) async fn await_containers(
        &self,
        ok: impl Fn(&[Container]) -> bool,
    ) -> Result<Vec<Container>> {
        self.poll("the containers", || async {
            ready_if(self.containers().await?, |all| ok(all))
        })
        .await
    }

    /// Waits until exactly one container runs, and satisfies `ok`.
    pub(super) async fn await_container(
        &self,
        ok: impl Fn(&Container) -> bool,
    ) -> Result<Container> {
        Ok(self
            .await_containers(|all| matches!(all, [one] if ok(one)))
            .await?
            .remove(0))
    }

    /// Returns the status of the VerticalPodAutoscaler.
    pub(super) async fn status(&self) -> Result<Value> {
        let vpas = self.bed.objects(
            "autoscaling.k8s.io/v1",
            "VerticalPodAutoscaler",
            &self.namespace,
        )?;
        Ok(vpas.get(NAME).await?.data["status"].take())
    }

    /// Waits for a reason of the condition `RecommendationApplied`, with `text` in its message.
    pub(super) async fn await_verdict(&self, reason: &str, text: &str) -> Result<()> {
        self.await_condition("RecommendationApplied", reason, text)
            .await
    }

    pub(super) async fn await_condition(&self, kind: &str, reason: &str, text: &str) -> Result<()> {
        let matches = |one: &Value| {
            one["type"] == kind
                && one["reason"] == reason
                && one["message"].to_string().contains(text)
        };
        self.poll(&format!("{kind}: {reason}: {text}"), || async {
            let status = self.status().await?;
            ready_if((), |()| {
                status["conditions"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .any(matches)
            })
        })
        .await
    }

    /// Waits until Neap's answer about the container satisfies `ok`, and returns it.
    pub(super) async fn await_size(&self, ok: impl Fn(&Value) -> bool) -> Result<Value> {
        self.await_answer("/workload/containers/0", ok).await
    }

    /// The same for any part of the answer about the Deployment.
    pub(super) async fn await_answer(
        &self,
        pointer: &str,
        ok: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        let path = format!("/api/v1/sizes/{}/Deployment/{NAME}", self.namespace);
        self.poll(pointer, || async {
            let answer: Value = serde_json::from_str(&self.bed.get(&path).await?)?;
            ready_if(answer.pointer(pointer).cloned().unwrap_or_default(), &ok)
        })
        .await
    }

    /// Waits until there is enough data to shrink CPU and memory.
    pub(super) async fn await_history(&self) -> Result<Value> {
        self.await_size(|size| {
            size["enoughData"] == true && size["resources"]["cpu"]["recommendation"].is_object()
        })
        .await
    }

    /// Like [`until`], but about once a second, because many tests wait at the same time.
    pub(super) async fn poll<T, F>(&self, what: &str, probe: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<Probe<T>>>,
    {
        let result = until(what, TIMEOUT, || async {
            tokio::time::sleep(Duration::from_millis(700)).await;
            Box::pin(probe()).await
        });
        match result.await {
            Ok(value) => Ok(value),
            Err(error) => Err(error.context(format!(
                "{}: {}",
                self.namespace,
                self.status().await.unwrap_or_default()
            ))),
        }
    }

    /// Returns what Neap has tried to write in the namespace, from the audit log.
    pub(super) fn writes(&self) -> Result<Vec<Write>> {
        let mut writes = self.bed.audit.neap_writes(self.since)?;
        writes.retain(|write| write.namespace == self.namespace);
        Ok(writes)
    }

    /// Checks how many writes of a subresource the API server has accepted from Neap.
    pub(super) fn ensure_writes(&self, subresource: &str, count: usize) -> Result<()> {
        let mut writes = self.writes()?;
        writes.retain(|write| write.resource == subresource && write.accepted);
        ensure!(
            writes.len() == count,
            "{}: expected {count} of {subresource}, found {writes:#?}",
            self.namespace
        );
        Ok(())
    }

    /// Checks that Neap has not tried to evict, delete or edit a pod or its Deployment, and deletes the namespace.
    pub(super) async fn finish(self) -> Result<()> {
        let mut writes = self.writes()?;
        writes.retain(|write| {
            !["resize", "status", "events", "scale", "scaledobjects"]
                .contains(&write.resource.as_str())
        });
        ensure!(writes.is_empty(), "{writes:#?}");
        self.bed.drop_namespace(&self.namespace).await;
        Ok(())
    }
}

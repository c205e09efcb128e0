//! Workloads with a route, and single requests to them.

use std::time::Duration;

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use neap_e2e::{
    Bed, COORDINATOR, COORDINATOR_PODS, NEAP, Undo, Workload, ready_if, service, until,
};
use serde_json::{Value, json};

use crate::ingress::address;

pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// Creates a Deployment and its Service. The kubelet probes it only every 10 s, as by default.
pub(crate) async fn deploy(
    bed: &Bed,
    ns: &str,
    name: &str,
    replicas: i32,
    flag: &str,
) -> Result<()> {
    let workload = Workload {
        name,
        kind: "Deployment",
        args: &["http", flag],
        replicas,
        cpu_request: None,
    };
    let mut deployment = workload.object();
    let container = &mut deployment["spec"]["template"]["spec"]["containers"][0];
    container["ports"] = json!([{"containerPort": 8080}]);
    container["readinessProbe"] = json!({"httpGet": {"port": 8080, "path": "/ready"}});
    deployment["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(10);
    bed.apply(ns, &deployment).await?;
    bed.apply(ns, &service(name)).await
}

/// An HTTPScaledObject for the host `name`, in the form of early versions of the add-on.
pub(crate) fn route(name: &str, target: u32, max: u32) -> Value {
    json!({
        "apiVersion": "http.keda.sh/v1alpha1",
        "kind": "HTTPScaledObject",
        "metadata": {"name": name},
        "spec": {
            "host": name,
            "targetPendingRequests": target,
            "scaleTargetRef": {"deployment": name, "service": name, "port": 80},
            "replicas": {"min": 0, "max": max},
            "scaledownPeriod": 2,
        },
    })
}

/// Waits until Neap scales the workload, and it has no pods.
pub(crate) async fn await_zero(bed: &Bed, ns: &str, name: &str) -> Result<()> {
    bed.await_replicas("Deployment", ns, name, PATIENCE, |n| n == 0)
        .await?;
    bed.await_condition(ns, name, "Ready", "True").await?;
    until("the end of the old pods", PATIENCE, || async {
        ready_if(bed.pods(ns, &format!("app={name}")).await?.len(), |n| {
            *n == 0
        })
    })
    .await?;
    Ok(())
}

/// Scales the coordinators to zero, and waits until their pods are gone. Returns the action that starts them again.
pub(crate) async fn stop_coordinators(bed: &Bed) -> Result<Undo> {
    let restart = Undo::new(start_coordinators);
    scale(bed, "StatefulSet", COORDINATOR, 0).await?;
    until("the end of the coordinators", PATIENCE, || async {
        ready_if(bed.pods(NEAP, COORDINATOR_PODS).await?.len(), |n| *n == 0)
    })
    .await?;
    Ok(restart)
}

/// Like [`stop_coordinators`], but as in a crash: none of them writes anything more.
pub(crate) async fn kill_coordinators(bed: &Bed) -> Result<Undo> {
    let restart = Undo::new(start_coordinators);
    let pods = bed.pods(NEAP, COORDINATOR_PODS).await?;
    for pod in &pods {
        bed.suspend(pod, COORDINATOR).await?;
    }
    // Otherwise the kubelet would start them again.
    scale(bed, "StatefulSet", COORDINATOR, 0).await?;
    until("the deletion of the coordinators", PATIENCE, || async {
        let mut left = bed.pods(NEAP, COORDINATOR_PODS).await?;
        left.retain(|pod| pod.metadata.deletion_timestamp.is_none());
        ready_if(left.len(), |n| *n == 0)
    })
    .await?;
    pods.iter().try_for_each(|pod| bed.kill(pod, COORDINATOR))?;
    restart.cancel();
    stop_coordinators(bed).await
}

/// Starts three coordinators. Their disks are empty, so they know only what the API server has.
async fn start_coordinators() -> Result<()> {
    let bed = Bed::connect().await?;
    scale(&bed, "StatefulSet", COORDINATOR, 3).await?;
    bed.await_healthy(3, PATIENCE).await?;
    Ok(())
}

/// Sets the replicas of one of Neap's own workloads.
pub(crate) async fn scale(bed: &Bed, kind: &str, name: &str, replicas: u32) -> Result<()> {
    let patch = json!({"spec": {"replicas": replicas}});
    bed.merge("apps/v1", kind, NEAP, name, patch).await
}

/// Sends requests, each on a new connection.
pub(crate) struct Client {
    http: reqwest::Client,
    base: String,
}

impl Client {
    /// Returns a client of the Service with the name of the add-on.
    pub(crate) async fn new(bed: &Bed, scheme: &str, port: u16) -> Result<Self> {
        let ip = bed
            .cluster_address(NEAP, "keda-add-ons-http-interceptor-proxy")
            .await?
            .ip();
        Self::at(format!("{scheme}://{ip}:{port}"))
    }

    /// Returns a client of one interceptor.
    pub(crate) fn of_pod(interceptor: &Pod) -> Result<Self> {
        Self::at(format!("http://{}:8080", address(interceptor)?))
    }

    pub(crate) fn at(base: String) -> Result<Self> {
        let http = reqwest::Client::builder()
            .no_proxy()
            .http1_only()
            .pool_max_idle_per_host(0)
            .tls_danger_accept_invalid_certs(true)
            .timeout(PATIENCE);
        Ok(Self {
            http: http.build()?,
            base,
        })
    }

    /// Uses POST, so that no retry can hide a failure.
    pub(crate) async fn post(&self, host: &str, path: &str) -> Result<reqwest::Response> {
        let request = self.http.post(format!("{}{path}", self.base));
        Ok(request.header("host", host).send().await?)
    }

    /// Returns the answer of a pod.
    pub(crate) async fn answer(&self, host: &str) -> Result<Value> {
        Ok(self
            .post(host, "/")
            .await?
            .error_for_status()?
            .json()
            .await?)
    }
}

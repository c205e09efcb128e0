//! Workloads with a route, and single requests to them.

use std::time::Duration;

use anyhow::Result;
use neap_e2e::{Bed, NEAP, Workload, ready_if, service, until};
use serde_json::{Value, json};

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

/// Sends requests to the Service with the name of the add-on, each on a new connection.
pub(crate) struct Client {
    http: reqwest::Client,
    base: String,
}

impl Client {
    pub(crate) async fn new(bed: &Bed, scheme: &str, port: u16) -> Result<Self> {
        let ip = bed
            .cluster_address(NEAP, "keda-add-ons-http-interceptor-proxy")
            .await?
            .ip();
        let http = reqwest::Client::builder()
            .no_proxy()
            .http1_only()
            .pool_max_idle_per_host(0)
            .tls_danger_accept_invalid_certs(true)
            .timeout(PATIENCE);
        Ok(Self {
            http: http.build()?,
            base: format!("{scheme}://{ip}:{port}"),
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

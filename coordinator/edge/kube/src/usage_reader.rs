//! Reads the usage of pods from `metrics.k8s.io`, unless Neap itself serves that API.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Client;
use neap_cluster::{
    ContainerUsage, MetricItem, MetricQuery, PodUsage, Selector, UsageError, UsageReader,
};
use neap_kube_access::metrics_request::{RequestError, escape, get, in_time};
use neap_units::clock::{BootTime, Clock};
use neap_units::{Quantity, parse_go_duration};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Mutex;

use crate::adapter_reader::AdapterReader;

/// The version that the HPA reads.
const API: &str = "/apis/metrics.k8s.io/v1beta1";
const API_SERVICE: &str = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io";
/// Time for which it is remembered who serves the API.
const SERVER_KNOWN_FOR: Duration = Duration::from_secs(30);

/// Reads the metrics APIs through the API server.
pub struct KubeUsageReader {
    adapters: AdapterReader,
    client: Client,
    clock: Arc<dyn Clock>,
    own_service: Option<(String, String)>,
    /// Whether the APIService leads to Neap, and when that was read. Locked during the request, so that others wait for it.
    is_own: Mutex<Option<(bool, BootTime)>>,
}

#[derive(Deserialize)]
struct PodMetricsList {
    items: Option<Vec<PodMetrics>>,
}

#[derive(Deserialize)]
struct PodMetrics {
    metadata: Name,
    timestamp: Option<Time>,
    window: String,
    containers: Option<Vec<ContainerMetrics>>,
}

#[derive(Deserialize)]
struct Name {
    name: Box<str>,
}

#[derive(Deserialize)]
struct ContainerMetrics {
    name: Box<str>,
    usage: Option<Usage>,
}

#[derive(Default, Deserialize)]
struct Usage {
    cpu: Option<Quantity>,
    memory: Option<Quantity>,
}

impl KubeUsageReader {
    /// Creates a reader. `own_service` is namespace and name of the coordinators' Service, if they serve the API.
    pub fn new(
        client: Client,
        clock: Arc<dyn Clock>,
        own_service: Option<(String, String)>,
    ) -> Self {
        Self {
            adapters: AdapterReader::new(client.clone(), clock.clone()),
            client,
            clock,
            own_service,
            is_own: Mutex::default(),
        }
    }

    async fn read(
        &self,
        namespace: &str,
        selector: &Selector,
    ) -> Result<Vec<PodUsage>, UsageError> {
        if self.is_served_by_neap().await? {
            return Err(UsageError::ServedByNeap);
        }
        let selector = selector.to_string();
        let url = format!(
            "{API}/namespaces/{namespace}/pods?labelSelector={}",
            escape(&selector)
        );
        let list: PodMetricsList = get(&self.client, &url).await?;
        Ok(list
            .items
            .into_iter()
            .flatten()
            .filter_map(pod_usage)
            .collect())
    }

    /// Neap would answer from the signals of the same agents that lack the values. But somebody may have pointed its
    /// APIService at another server.
    async fn is_served_by_neap(&self) -> Result<bool, UsageError> {
        let Some((namespace, name)) = &self.own_service else {
            return Ok(false);
        };
        let mut known = self.is_own.lock().await;
        let now = self.clock.boottime();
        if let Some((is_own, read_at)) = *known
            && now.since(read_at) < SERVER_KNOWN_FOR
        {
            return Ok(is_own);
        }
        let object: Value = match get(&self.client, API_SERVICE).await {
            // The missing right is not that to list pods.
            Err(RequestError::Forbidden(reason)) => return Err(UsageError::Unavailable(reason)),
            result => result?,
        };
        let service = &object["spec"]["service"];
        let is_own = service["namespace"] == *namespace && service["name"] == *name;
        *known = Some((is_own, now));
        Ok(is_own)
    }
}

impl UsageReader for KubeUsageReader {
    fn pod_usage<'a>(
        &'a self,
        namespace: &'a str,
        selector: &'a Selector,
    ) -> BoxFuture<'a, Result<Vec<PodUsage>, UsageError>> {
        Box::pin(async move { in_time(self.read(namespace, selector)).await? })
    }

    fn metric<'a>(
        &'a self,
        namespace: &'a str,
        pods: &'a Selector,
        query: &'a MetricQuery,
    ) -> BoxFuture<'a, Result<Vec<MetricItem>, String>> {
        Box::pin(self.adapters.read(namespace, pods, query))
    }
}

/// Returns `None` if it is unknown which time the values cover.
fn pod_usage(pod: PodMetrics) -> Option<PodUsage> {
    let (is_negative, nanos) = parse_go_duration(&pod.window)?;
    let milli = |value: Option<Quantity>| Some(value.filter(|value| !value.is_negative())?.milli());
    let containers = pod.containers.into_iter().flatten().map(|container| {
        let usage = container.usage.unwrap_or_default();
        ContainerUsage {
            name: container.name,
            cpu: milli(usage.cpu),
            memory: milli(usage.memory),
        }
    });
    Some(PodUsage {
        name: pod.metadata.name,
        at: pod.timestamp?.0,
        window: (!is_negative).then(|| Duration::from_nanos(nanos))?,
        containers: containers.collect(),
    })
}

#[cfg(test)]
#[path = "usage_reader_test.rs"]
mod tests;

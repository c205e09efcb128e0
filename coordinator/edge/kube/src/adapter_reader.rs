//! Reads `custom.metrics.k8s.io` and `external.metrics.k8s.io`, with the requests that the HPA controller sends.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use neap_cluster::{MetricItem, MetricQuery, MetricSubject, Selector, TargetProblem};
use neap_kube_access::Discovery;
use neap_kube_access::metrics_request::{RequestError, escape, get, in_time, served_versions};
use neap_units::Quantity;
use neap_units::clock::{BootTime, Clock};
use parking_lot::Mutex;
use serde::Deserialize;

/// Time for which the version of the custom metrics API is remembered, as in the controller.
const VERSION_KNOWN_FOR: Duration = Duration::from_secs(15);

pub(crate) struct AdapterReader {
    client: Client,
    discovery: Discovery,
    clock: Arc<dyn Clock>,
    /// The version of custom metrics, and when it was read. Locked during the request, so that others wait for it.
    version: tokio::sync::Mutex<Option<(String, BootTime)>>,
    /// When each throttled URL may be asked again. An adapter may throttle one tenant's metric, so others do not wait.
    retry_at: Mutex<HashMap<String, BootTime>>,
}

/// What the lists of both APIs have in common, in all versions.
#[derive(Deserialize)]
struct List {
    items: Option<Vec<Item>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Item {
    #[serde(default)]
    described_object: DescribedObject,
    value: Quantity,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct DescribedObject {
    name: Box<str>,
}

impl AdapterReader {
    pub(crate) fn new(client: Client, clock: Arc<dyn Clock>) -> Self {
        Self {
            discovery: Discovery::new(client.clone(), clock.clone()),
            client,
            clock,
            version: tokio::sync::Mutex::default(),
            retry_at: Mutex::default(),
        }
    }

    pub(crate) async fn read(
        &self,
        namespace: &str,
        pods: &Selector,
        query: &MetricQuery,
    ) -> Result<Vec<MetricItem>, String> {
        let group = query.subject.api_group();
        let reading = async {
            let path = format!("namespaces/{namespace}/{}", self.path(pods, query).await?);
            let list = self.list(&query.subject, &path).await;
            list.map_err(|error| describe(error, group))
        };
        let list = in_time(reading)
            .await
            .map_err(|error| describe(error, group))??;
        let items = list.items.into_iter().flatten().map(|item| MetricItem {
            object: item.described_object.name,
            value: item.value.milli(),
        });
        Ok(items.collect())
    }

    /// Returns the part of the URL that follows the namespace.
    async fn path(&self, pods: &Selector, query: &MetricQuery) -> Result<String, String> {
        let metric = segment("metric.name", &query.name)?;
        let (pods, series) = (
            escape(&pods.to_string()).to_string(),
            escape(&query.selector),
        );
        Ok(match &query.subject {
            MetricSubject::External => {
                // The name takes the place of a resource, which client-go sends in lower case.
                let metric = query.name.to_lowercase();
                format!("{}?labelSelector={series}", escape(&metric))
            }
            MetricSubject::Pods => {
                format!("pods/*/{metric}?labelSelector={pods}&metricLabelSelector={series}")
            }
            MetricSubject::Object {
                api_version, kind, ..
            } if kind == "Namespace" && !api_version.contains('/') => {
                format!("metrics/{metric}?metricLabelSelector={series}")
            }
            MetricSubject::Object {
                api_version,
                kind,
                name,
            } => {
                let name = segment("describedObject.name", name)?;
                let resource = self.resource(api_version, kind).await?;
                format!("{resource}/{name}/{metric}?metricLabelSelector={series}")
            }
        })
    }

    /// Returns the resource of a kind with its group, such as `ingresses.networking.k8s.io`.
    async fn resource(&self, api_version: &str, kind: &str) -> Result<String, String> {
        let group = api_version.split_once('/').map(|(group, _)| group);
        if let Some(group) = group {
            segment("describedObject.apiVersion", group)?;
        }
        let plural = self
            .discovery
            .plural(group.map_or("v1", |_| api_version), kind)
            .await;
        let plural = plural.as_ref().map_err(TargetProblem::to_string)?;
        match (plural, group) {
            (Some(plural), Some(group)) => Ok(format!("{plural}.{group}")),
            (Some(plural), None) => Ok(plural.to_string()),
            (None, _) => Err(format!(
                "describedObject.kind: {kind:?} is not allowed: it must be a kind of the apiVersion {api_version:?}; see `kubectl api-resources`"
            )),
        }
    }

    async fn list(&self, subject: &MetricSubject, path: &str) -> Result<List, RequestError> {
        let group = subject.api_group();
        let version = match subject {
            MetricSubject::External => "v1beta1".to_owned(),
            _ => self.custom_version(group).await?,
        };
        let url = format!("/apis/{group}/{version}/{path}");
        let retry_at = self.retry_at.lock().get(&url).copied();
        if retry_at.is_some_and(|at| self.clock.boottime() < at) {
            return Err(RequestError::other(
                "it has answered 429, and asked to wait",
            ));
        }
        let result = get(&self.client, &url).await;
        if let Err(RequestError::Throttled(_, delay)) = &result {
            let (now, mut retry_at) = (self.clock.boottime(), self.retry_at.lock());
            retry_at.retain(|_, at| now < *at);
            retry_at.insert(url, now + *delay);
        }
        result
    }

    /// Different adapters may serve the two versions, so it must be the one that the controller reads.
    async fn custom_version(&self, group: &str) -> Result<String, RequestError> {
        let mut known = self.version.lock().await;
        if let Some((version, read_at)) = &*known
            && self.clock.boottime().since(*read_at) < VERSION_KNOWN_FOR
        {
            return Ok(version.clone());
        }
        let mut served = served_versions(&self.client, group).await?.into_iter();
        let version = served.find(|version| matches!(version.as_str(), "v1beta1" | "v1beta2"));
        let version = version.ok_or(RequestError::NotFound(None))?;
        *known = Some((version.clone(), self.clock.boottime()));
        Ok(version)
    }
}

/// Escapes a name that a tenant has chosen. Servers decode a path before they split it, so that alone would not keep the
/// request in its namespace.
fn segment(field: &str, name: &str) -> Result<String, String> {
    if matches!(name, "" | "." | "..") || name.contains(['/', '%']) {
        return Err(format!(
            "{field}: {name:?} is not allowed: it must be a name without / and %, other than . and .."
        ));
    }
    Ok(escape(name).to_string())
}

fn describe(error: RequestError, group: &str) -> String {
    match error {
        RequestError::NotFound(None) => {
            format!("this cluster does not serve {group}: install an adapter, or let Neap serve it")
        }
        RequestError::NotFound(Some(message)) => {
            format!("{group} does not have the metric ({message}): check its name, and the adapter")
        }
        RequestError::Forbidden(message) => format!(
            "the coordinator may not read {group} ({message}): grant that permission, as the chart does"
        ),
        RequestError::Throttled(message, _) | RequestError::Other(message) => format!(
            "{group} cannot be read ({message}): check its adapter with `kubectl get apiservices`"
        ),
    }
}

//! Reads `custom.metrics.k8s.io` and `external.metrics.k8s.io`, with the requests that the HPA controller sends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIGroup;
use kube::Client;
use neap_cluster::{MetricItem, MetricQuery, MetricSubject, Selector, TargetProblem};
use neap_units::Quantity;
use neap_units::clock::Clock;
use serde::Deserialize;

use crate::metrics_request::{RequestError, escape, get, in_time};
use crate::source::Discovery;

pub(crate) struct AdapterReader {
    client: Client,
    discovery: Discovery,
    /// Whether the last custom metric came from v1beta1. Older adapters have no v1beta2.
    uses_v1beta1: AtomicBool,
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
            discovery: Discovery::new(client.clone(), clock),
            client,
            uses_v1beta1: AtomicBool::new(false),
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
            let list = match query.subject {
                MetricSubject::External => {
                    get(&self.client, &format!("/apis/{group}/v1beta1/{path}")).await
                }
                _ => self.get_in_either_version(group, &path).await,
            };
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
        let [pods, series] =
            [pods, &query.selector].map(|selector| escape(&selector.to_string()).to_string());
        Ok(match &query.subject {
            MetricSubject::External => format!("{metric}?labelSelector={series}"),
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
        let mut plural = self
            .discovery
            .plural(group.map_or("v1", |_| api_version), kind)
            .await;
        // The controller ignores the version, so HPAs still work that name one which has been removed.
        if let (Some(group), Ok(None)) = (group, &plural) {
            let url = format!("/apis/{}", segment("describedObject.apiVersion", group)?);
            let served = get::<APIGroup>(&self.client, &url).await.ok();
            if let Some(preferred) = served.and_then(|served| served.preferred_version) {
                plural = self.discovery.plural(&preferred.group_version, kind).await;
            }
        }
        let plural = plural.as_ref().map_err(TargetProblem::to_string)?;
        match (plural, group) {
            (Some(plural), Some(group)) => Ok(format!("{plural}.{group}")),
            (Some(plural), None) => Ok(plural.to_string()),
            (None, _) => Err(format!(
                "describedObject.kind: {kind:?} is not allowed: it must be a kind of the apiVersion {api_version:?}; see `kubectl api-resources`"
            )),
        }
    }

    async fn get_in_either_version(&self, group: &str, path: &str) -> Result<List, RequestError> {
        let url = |is_v1beta1| {
            let version = if is_v1beta1 { "v1beta1" } else { "v1beta2" };
            format!("/apis/{group}/{version}/{path}")
        };
        let usual = self.uses_v1beta1.load(Ordering::Relaxed);
        let message = match get(&self.client, &url(usual)).await {
            Err(RequestError::NotFound(message)) => message,
            result => return result,
        };
        match get(&self.client, &url(!usual)).await {
            Err(RequestError::NotFound(other)) => Err(RequestError::NotFound(message.or(other))),
            result => result.inspect(|_| self.uses_v1beta1.store(!usual, Ordering::Relaxed)),
        }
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
            "the coordinator may not read {group} ({message}): grant that right, as the chart does"
        ),
        RequestError::Other(message) => format!(
            "{group} cannot be read ({message}): check its adapter with `kubectl get apiservices`"
        ),
    }
}

//! Chooses a Prometheus, and checks that it has the series of exactly one cluster.

use std::collections::BTreeSet;

use serde_json::json;

use super::address::{self, Address};
use super::client::{Client, Matrix};
use crate::history::Window;

pub(super) const CPU: &str = "container_cpu_usage_seconds_total";
pub(super) const PHASE: &str = "kube_pod_status_phase";
pub(super) const DEPLOYMENT_REPLICAS: &str = "kube_deployment_spec_replicas";
pub(super) const STATEFUL_SET_REPLICAS: &str = "kube_statefulset_replicas";
const CLUSTER_LABELS: [&str; 5] = [
    "cluster",
    "cluster_id",
    "cluster_name",
    "k8s_cluster",
    "k8s_cluster_name",
];
/// Queries about the whole cluster are evaluated at about so many times.
const PROBES: usize = 14;
const MAX_LISTED_CLUSTERS: usize = 20;
/// Prometheus' own default, in seconds.
const DEFAULT_SCRAPE_INTERVAL: i64 = 60;

/// Why no history is read.
#[derive(Debug)]
pub(crate) enum Unusable {
    Unavailable(String),
    /// A Prometheus has answered, so its address is not what is lacking.
    NoSeries(String),
    MixedClusters(String),
}

impl From<String> for Unusable {
    fn from(cause: String) -> Self {
        Self::Unavailable(cause)
    }
}

/// A Prometheus that has answered.
pub(crate) struct Source {
    pub(super) client: Client,
    /// The matchers of `--prometheus-label`.
    pub(super) matchers: String,
    /// That of cAdvisor, in seconds.
    pub(super) scrape_interval: i64,
}

impl Source {
    pub(crate) async fn open(
        api_server: &kube::Client,
        address: Address,
        labels: &[(String, String)],
        namespace: Option<&str>,
        window: Window,
    ) -> Result<Self, Unusable> {
        let services = match address {
            Address::Disabled => {
                return Err("no history was read from Prometheus: --prometheus is none"
                    .to_owned()
                    .into());
            }
            Address::Url(url, headers) => {
                return Self::probe(Client::of_url(url, headers)?, labels, namespace, window).await;
            }
            Address::Service(service) => vec![service],
            Address::Search => Box::pin(address::search(api_server)).await?,
        };
        let (mut causes, mut has_answered) = (Vec::new(), false);
        for service in services {
            match Self::probe(
                Client::of_service(api_server, &service)?,
                labels,
                namespace,
                window,
            )
            .await
            {
                Err(Unusable::Unavailable(cause)) => causes.push(format!("{service}: {cause}")),
                Err(Unusable::NoSeries(cause)) => {
                    has_answered = true;
                    causes.push(format!("{service}: {cause}"));
                }
                result => return result,
            }
        }
        if has_answered {
            return Err(Unusable::NoSeries(causes.join("; ")));
        }
        Err(format!("{}; --prometheus also takes a URL", causes.join("; ")).into())
    }

    async fn probe(
        client: Client,
        labels: &[(String, String)],
        namespace: Option<&str>,
        window: Window,
    ) -> Result<Self, Unusable> {
        let matchers: String = labels
            .iter()
            .map(|(name, value)| matcher(name, "=", value))
            .collect();
        let scope = namespace
            .map(|name| matcher("namespace", "=", name))
            .unwrap_or_default()
            + matchers.as_str();
        let stride = window.steps.div_ceil(PROBES);
        let (step, steps) = (window.step * stride as i64, window.steps.div_ceil(stride));
        let probes = Window {
            start: window.end() - step * steps as i64,
            step,
            steps,
        };

        let mut has_series = false;
        for metric in [DEPLOYMENT_REPLICAS, STATEFUL_SET_REPLICAS, CPU] {
            let query = format!(
                "count by ({}) ({metric}{{{scope}}})",
                CLUSTER_LABELS.join(", ")
            );
            let clusters = client.query(&query, probes, steps).await?;
            refuse_mixed(&clusters)?;
            has_series |= !clusters.is_empty();
        }
        if !has_series {
            let scope = scope.trim_end_matches(',');
            return Err(Unusable::NoSeries(format!(
                "Prometheus has neither {CPU}{{{scope}}} nor {DEPLOYMENT_REPLICAS} for this time"
            )));
        }
        // The last increase of a counter, divided by its rate, is the time between its last two samples.
        let samples = format!("{CPU}{{{scope}}}[5m]");
        let query = format!("quantile(0.9, idelta({samples}) / irate({samples}) > 0)");
        let intervals = client
            .query(&query, probes, steps)
            .await?
            .into_values()
            .flatten()
            .flatten();
        let mut intervals: Vec<i64> = intervals
            .map(|seconds| seconds.min(300.0).round() as i64)
            .collect();
        intervals.sort_unstable();
        let scrape_interval = intervals
            .get(intervals.len() / 2)
            .copied()
            .unwrap_or(DEFAULT_SCRAPE_INTERVAL);
        Ok(Self {
            client,
            matchers,
            scrape_interval,
        })
    }
}

/// Returns a label matcher and a comma. A string of JSON is also one of PromQL.
pub(super) fn matcher(label: &str, operator: &str, value: &str) -> String {
    format!("{label}{operator}{},", json!(value))
}

fn refuse_mixed(clusters: &Matrix) -> Result<(), Unusable> {
    for label in CLUSTER_LABELS {
        let names: BTreeSet<&str> = clusters
            .keys()
            .map(|labels| labels.get(label).map_or("", String::as_str))
            .collect();
        if names.len() > 1 {
            let listed: Vec<_> = names
                .iter()
                .take(MAX_LISTED_CLUSTERS)
                .map(|name| format!("{label}={name:.100}"))
                .collect();
            return Err(Unusable::MixedClusters(format!(
                "Prometheus has the series of {} clusters; select this one with --prometheus-label {}",
                names.len(),
                listed.join(" or ")
            )));
        }
    }
    Ok(())
}

//! Whether the coordinators have enough CPU and memory for the cluster.

use neap_console::cluster_size::ClusterSize;
use neap_units::Quantity;
use serde_json::{Value, json};

use crate::api::Api;
use crate::nodes::Nodes;
use crate::outcome::{Checked, Outcome, Unchecked};
use crate::pods::Workloads;
use crate::values::Values;

/// What counts as [`ClusterSize::objects`].
const OBJECTS: [(&str, &str); 6] = [
    ("/apis/keda.sh/v1alpha1", "scaledobjects"),
    ("/apis/keda.sh/v1alpha1", "scaledjobs"),
    ("/apis/keda.sh/v1alpha1", "triggerauthentications"),
    ("/apis/http.keda.sh/v1alpha1", "httpscaledobjects"),
    ("/apis/http.keda.sh/v1beta1", "interceptorroutes"),
    ("/apis/autoscaling/v2", "horizontalpodautoscalers"),
];

/// CPU is counted in thousandths of a core, and memory in mebibytes.
#[derive(Clone, Copy)]
pub(crate) enum Resource {
    Cpu,
    Memory,
}

impl Resource {
    pub(crate) const ALL: [Self; 2] = [Self::Cpu, Self::Memory];

    /// Returns its key in a container's resources, which is also the id of its check.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Memory => "memory",
        }
    }

    /// Reads it from the `requests` or the `limits`.
    fn amount(self, resources: &Value, field: &str) -> Checked<Option<u64>> {
        let key = self.key();
        let text = match &resources[field][key] {
            Value::Null => return Ok(None),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let quantity = text.parse::<Quantity>().ok();
        let (amount, example) = match self {
            Self::Cpu => (quantity.map(|cores| cores.milli().get()), "500m"),
            Self::Memory => (quantity.map(|bytes| bytes.value() >> 20), "1Gi"),
        };
        match amount.and_then(|amount| u64::try_from(amount).ok()) {
            Some(amount) => Ok(Some(amount)),
            None => Err(Unchecked::new(
                format!(
                    "coordinator.resources.{field}.{key}: {text:?}; allowed: a quantity such as {example}"
                ),
                "Correct that value.",
            )),
        }
    }
}

/// The size of the cluster, and the resources of a coordinator.
#[derive(Clone)]
pub(crate) struct Sizing {
    size: ClusterSize,
    resources: Value,
}

impl Sizing {
    pub(crate) async fn of_values(api: &Api, nodes: &Nodes, values: &Values) -> Checked<Self> {
        let watched = values
            .get("watchNamespaces")
            .as_array()
            .into_iter()
            .flatten();
        let watched: Vec<&str> = watched.filter_map(Value::as_str).collect();
        Ok(Self {
            size: measure(api, nodes, &watched).await?,
            resources: rendered(values),
        })
    }

    pub(crate) async fn of_installed(
        api: &Api,
        nodes: &Nodes,
        workloads: &Workloads,
    ) -> Checked<Self> {
        let set = json!(workloads.stateful_set()?);
        Ok(Self {
            size: measure(api, nodes, &workloads.watched_namespaces()).await?,
            resources: set["spec"]["template"]["spec"]["containers"][0]["resources"].clone(),
        })
    }

    /// Proposes only to raise values. Whoever has set higher ones may expect the cluster to grow.
    pub(crate) fn check(&self, resource: Resource) -> Checked {
        let size = self.size;
        let (noun, unit, page) = match resource {
            Resource::Cpu => ("CPU", "m", "docs/operate/coordinators.md#on-a-busy-node"),
            Resource::Memory => ("memory", "Mi", "docs/operate/memory.md"),
        };
        let (needed_request, needed_limit) = match resource {
            // A policy may require the limit, and Kubernetes refuses one below the request.
            Resource::Cpu => (size.cpu_request(), size.cpu_request()),
            Resource::Memory => (size.memory_request(), size.memory_limit()),
        };
        let limit = resource.amount(&self.resources, "limits")?;
        // Kubernetes takes the limit for a missing request.
        let request = resource.amount(&self.resources, "requests")?.or(limit);
        let (mut lacking, mut raised) = (Vec::new(), json!({}));
        for (name, given, needed) in [
            ("request", request.or(Some(0)), needed_request),
            ("limit", limit, needed_limit),
        ] {
            if let Some(given) = given.filter(|given| *given < needed) {
                lacking.push(format!(
                    "a {noun} {name} of {needed}{unit} instead of {given}{unit}"
                ));
                raised[format!("{name}s")][resource.key()] = json!(format!("{needed}{unit}"));
            }
        }
        let ClusterSize {
            nodes,
            pods,
            objects,
        } = size;
        let cluster = format!("this cluster (nodes: {nodes}, pods: {pods}, objects: {objects})");
        let has_cpu_limit = matches!(resource, Resource::Cpu) && limit.is_some();
        let remove_limit = "Remove coordinator.resources.limits.cpu, unless a policy requires it.";
        if lacking.is_empty() && has_cpu_limit {
            return Ok(Outcome::warning(
                "the coordinators have a CPU limit, which can slow down a burst of scaling",
                format!("{remove_limit} See {page}."),
            ));
        }
        if lacking.is_empty() {
            return Ok(Outcome::ok(format!(
                "the coordinators have enough {noun} for {cluster}"
            )));
        }
        let outcome = Outcome::warning(
            format!(
                "in {cluster}, a coordinator needs {}",
                lacking.join(", and ")
            ),
            if has_cpu_limit {
                format!("Raise coordinator.resources. {remove_limit} See {page}.")
            } else {
                format!("Raise coordinator.resources. See {page}.")
            },
        );
        Ok(outcome.with_values(json!({"coordinator": {"resources": raised}})))
    }
}

/// Returns the resources of a coordinator as the chart renders them: a default request gives way to a lower limit.
pub(crate) fn rendered(values: &Values) -> Value {
    let mut resources = values.get("coordinator.resources").clone();
    for resource in Resource::ALL {
        let key = resource.key();
        let path = format!("coordinator.resources.requests.{key}");
        if values.get(&path) == Values::default().get(&path)
            && let Ok(Some(request)) = resource.amount(&resources, "requests")
            && let Ok(Some(limit)) = resource.amount(&resources, "limits")
            && limit < request
        {
            resources["requests"][key] = resources["limits"][key].clone();
        }
    }
    resources
}

async fn measure(api: &Api, nodes: &Nodes, watched: &[&str]) -> Checked<ClusterSize> {
    let mut size = ClusterSize {
        nodes: nodes.list()?.len() as u64,
        pods: 0,
        objects: 0,
    };
    let mut scopes = Vec::from_iter(watched.iter().map(|name| format!("/namespaces/{name}")));
    if scopes.is_empty() {
        scopes.push(String::new());
    }
    for scope in scopes {
        size.pods += api.count(&format!("/api/v1{scope}/pods")).await?;
        for (group, resource) in OBJECTS {
            size.objects += api.count(&format!("{group}{scope}/{resource}")).await?;
        }
    }
    Ok(size)
}

#[cfg(test)]
mod tests {
    use super::super::fake_cluster::{FakeCluster, node};
    use super::super::outcome::Status;
    use super::*;

    fn with_limit(limit: Value) -> Value {
        json!({"coordinator": {"resources": {"limits": {"memory": limit}}}})
    }

    #[tokio::test]
    async fn a_large_cluster_gets_values_with_which_the_check_passes() {
        let cluster = FakeCluster::new();
        let nodes = (0..5_000).map(|number| node(&format!("n{number}"), json!({})));
        cluster.list("/api/v1/nodes", nodes.collect());
        for (path, count) in [
            ("/api/v1/pods", 150_000),
            ("/apis/keda.sh/v1alpha1/scaledobjects", 10_000),
        ] {
            cluster.get(
                path,
                json!({"metadata": {"remainingItemCount": count - 1}, "items": [{}]}),
            );
        }
        let report = cluster.doctor().await;
        report.assert(
            "memory",
            Status::Warning,
            &["pods: 150000", "instead of 1024Mi"],
        );
        report.assert("cpu", Status::Warning, &["1000m instead of 250m"]);
        let resources = json!({"requests": {"cpu": "1000m", "memory": "1152Mi"}, "limits": {"memory": "3072Mi"}});
        assert_eq!(
            report.values(),
            json!({"coordinator": {"resources": resources}})
        );
        let report = cluster.doctor_with(&report.values()).await;
        report.assert("cpu", Status::Ok, &[]);
        report.assert("memory", Status::Ok, &[]);
    }

    #[tokio::test]
    async fn a_low_cpu_limit_is_raised_with_the_request_that_it_has_lowered() {
        let low = json!({"coordinator": {"resources": {"limits": {"cpu": 0.2}}}});
        let report = FakeCluster::new().doctor_with(&low).await;
        report.assert("cpu", Status::Warning, &["limit of 250m instead of 200m"]);
        assert_eq!(
            report.values()["coordinator"]["resources"],
            json!({"requests": {"cpu": "250m"}, "limits": {"cpu": "250m"}})
        );
        let raised = FakeCluster::new().doctor_with(&report.values()).await;
        for report in [report, raised] {
            report.assert(
                "cpu",
                Status::Warning,
                &["Remove coordinator.resources.limits.cpu"],
            );
        }
    }

    #[tokio::test]
    async fn a_limit_may_be_low_missing_a_number_or_wrong() {
        for (limit, status, text) in [
            (
                json!("96Mi"),
                Status::Warning,
                "needs a memory limit of 256Mi",
            ),
            (Value::Null, Status::Ok, "enough"),
            (json!(1 << 30), Status::Ok, "enough"),
            (
                json!("1GB"),
                Status::Unknown,
                "limits.memory: \"1GB\"; allowed",
            ),
        ] {
            let report = FakeCluster::new().doctor_with(&with_limit(limit)).await;
            report.assert("memory", status, &[text]);
        }
        let low = Values::default().with(&with_limit(json!("96Mi")));
        assert_eq!(rendered(&low)["requests"]["memory"], "96Mi");
    }
}

//! What the user has written, as an HPA or as a ScaledObject.

use neap_engine::Resource;
use serde_json::{Value, json};

use super::Seconds;
use super::template::MAIN_CONTAINER;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Hpa,
    ScaledObject,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Manifest {
    pub(crate) kind: Kind,
    pub(crate) min: i32,
    pub(crate) max: i32,
    /// Each measures the world's signal at the same position.
    pub(crate) metrics: Vec<Metric>,
    /// Null if there is none.
    pub(crate) behavior: Value,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Metric {
    pub(crate) source: Source,
    pub(crate) target: Target,
    /// In percent for a utilization, and otherwise in thousandths.
    pub(crate) threshold: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Resource(Resource),
    ContainerResource(Resource),
    Pods,
    Object,
    External,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Utilization,
    AverageValue,
    Value,
}

impl Manifest {
    /// For a ScaledObject, this is the HPA that KEDA would create.
    pub(crate) fn hpa_spec(&self) -> Value {
        let metrics = self.metrics.iter().enumerate();
        json!({
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            "minReplicas": self.min,
            "maxReplicas": self.max,
            "metrics": metrics.map(|(index, metric)| metric.of_hpa(index)).collect::<Value>(),
            "behavior": self.behavior,
        })
    }

    pub(crate) fn scaled_object(&self) -> Value {
        json!({
            "apiVersion": "keda.sh/v1alpha1",
            "kind": "ScaledObject",
            "metadata": {"name": "web", "namespace": "shop"},
            "spec": {
                "scaleTargetRef": {"name": "web"},
                "minReplicaCount": self.min,
                "maxReplicaCount": self.max,
                "triggers": self.metrics.iter().map(Metric::trigger).collect::<Value>(),
                "advanced": {"horizontalPodAutoscalerConfig": {"behavior": self.behavior}},
            },
        })
    }

    /// Returns the longest period of the policies that are written for `scaleUp` or `scaleDown`.
    pub(crate) fn longest_period(&self, direction: &str) -> Option<Seconds> {
        let policies = self.behavior[direction]["policies"].as_array()?;
        policies
            .iter()
            .filter_map(|policy| policy["periodSeconds"].as_i64())
            .max()
    }
}

impl Metric {
    pub(crate) fn resource(&self) -> Option<Resource> {
        match self.source {
            Source::Resource(resource) | Source::ContainerResource(resource) => Some(resource),
            _ => None,
        }
    }

    /// Whether it is of a type that often does not fall with more pods.
    pub(crate) fn is_memory_or_value(&self) -> bool {
        self.target == Target::Value || self.resource() == Some(Resource::Memory)
    }

    /// Whether its value is divided by the replicas.
    pub(crate) fn is_total(&self) -> bool {
        !self.is_per_pod() && self.target == Target::AverageValue
    }

    pub(crate) fn is_per_pod(&self) -> bool {
        !matches!(self.source, Source::Object | Source::External)
    }

    fn of_hpa(&self, index: usize) -> Value {
        let quantity = format!("{}m", self.threshold);
        let target = match self.target {
            Target::Utilization => {
                json!({"type": "Utilization", "averageUtilization": self.threshold})
            }
            Target::AverageValue => json!({"type": "AverageValue", "averageValue": quantity}),
            Target::Value => json!({"type": "Value", "value": quantity}),
        };
        let metric = json!({"name": format!("signal-{index}")});
        match self.source {
            Source::Resource(resource) => {
                json!({"type": "Resource", "resource": {"name": name(resource), "target": target}})
            }
            Source::ContainerResource(resource) => json!({
                "type": "ContainerResource",
                "containerResource": {"name": name(resource), "container": MAIN_CONTAINER, "target": target},
            }),
            Source::Pods => json!({"type": "Pods", "pods": {"metric": metric, "target": target}}),
            Source::Object => json!({
                "type": "Object",
                "object": {"describedObject": {"kind": "Service", "name": "web"}, "metric": metric, "target": target},
            }),
            Source::External => {
                json!({"type": "External", "external": {"metric": metric, "target": target}})
            }
        }
    }

    fn trigger(&self) -> Value {
        let value = match self.target {
            Target::Utilization => self.threshold.to_string(),
            _ => (self.threshold as f64 / 1000.0).to_string(),
        };
        let (kind, metadata) = match self.source {
            Source::Resource(resource) => (name(resource), json!({"value": value})),
            Source::ContainerResource(resource) => (
                name(resource),
                json!({"value": value, "containerName": MAIN_CONTAINER}),
            ),
            _ => (
                "prometheus",
                json!({"serverAddress": "http://prometheus.invalid", "query": "signal", "threshold": value}),
            ),
        };
        json!({"type": kind, "metricType": format!("{:?}", self.target), "metadata": metadata})
    }
}

fn name(resource: Resource) -> &'static str {
    match resource {
        Resource::Cpu => "cpu",
        Resource::Memory => "memory",
    }
}

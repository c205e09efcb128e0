//! One module per trigger type.

pub(crate) mod cron;
pub(crate) mod external_push;
pub(crate) mod http_value;
mod kubernetes_resource;
pub(crate) mod kubernetes_workload;
pub(crate) mod metrics_api;
pub(crate) mod node_accept_queue;
pub(crate) mod node_pressure;
pub(crate) mod node_spool;
pub(crate) mod pod_metric;
pub(crate) mod prometheus;
pub(crate) mod prometheus_result;
pub(crate) mod rabbitmq;
pub(crate) mod resource;
mod service_endpoints;
mod window;

use neap_connect::FieldError;

use crate::config::TriggerConfig;
use crate::context::TriggerContext;
use crate::registry::TriggerType;

/// The trigger types of this crate.
fn built_in() -> [TriggerType; 13] {
    [
        TriggerType::new("cpu", resource::build_cpu),
        TriggerType::new("cron", cron::build),
        TriggerType::new("external-push", external_push::build),
        TriggerType::new(kubernetes_resource::NAME, kubernetes_resource::build),
        TriggerType::new("kubernetes-workload", kubernetes_workload::build),
        TriggerType::new("memory", resource::build_memory),
        TriggerType::new("metrics-api", metrics_api::build),
        TriggerType::new("node-accept-queue", node_accept_queue::build),
        TriggerType::new("node-pressure", node_pressure::build),
        TriggerType::new("node-spool", node_spool::build),
        TriggerType::new(neap_api::POD_METRIC, pod_metric::build),
        TriggerType::new("prometheus", prometheus::build),
        rabbitmq::trigger_type(),
    ]
}

impl TriggerContext {
    /// Creates a context with the trigger types of this crate and those of `drivers`.
    #[must_use]
    pub fn new(drivers: impl IntoIterator<Item = TriggerType>) -> Self {
        Self::with_types(built_in().into_iter().chain(drivers))
    }
}

impl Default for TriggerContext {
    /// Creates a context with the trigger types of this crate only.
    fn default() -> Self {
        Self::new([])
    }
}

/// Adds an error if `metricType` is set to anything but `AverageValue`.
fn require_average_value(config: &TriggerConfig, errors: &mut Vec<FieldError>) {
    if let Some(other) = config
        .metric_type
        .as_deref()
        .filter(|kind| !matches!(*kind, "" | "AverageValue"))
    {
        errors.push(FieldError::invalid(
            "metricType",
            other,
            "it must be AverageValue, or be left out",
        ));
    }
}

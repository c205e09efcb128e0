//! The fields that triggers lack. The webhook reads no Secrets, so it cannot find them by building the triggers.

use neap_api::ScaleTrigger;
use neap_triggers::lint::{self, Warning};

use crate::target_values::{target_fields, written};

/// Returns a warning for each required field that `triggers` lack. `has_formula` says that they are inputs of a formula.
///
/// These are only warnings, because KEDA's recorded admissions include triggers without any metadata.
#[must_use]
pub fn missing_fields(triggers: &[ScaleTrigger], has_formula: bool) -> Vec<Warning> {
    let mut warnings = lint::missing_fields(triggers);
    for (index, trigger) in triggers.iter().enumerate() {
        let fields = target_fields(trigger);
        if let Some(first) = fields.first()
            && fields.iter().all(|field| written(trigger, field).is_none())
        {
            let warning = Warning {
                code: "missing-field",
                field: format!("spec.triggers[{index}].metadata.{first}"),
                message: format!(
                    "it is missing, and {} does not work without a target value",
                    trigger.type_
                ),
                remedy: format!("set {} to a value above 0", fields.join(" or ")),
            };
            match warnings
                .iter()
                .position(|known| known.field == warning.field)
            {
                Some(position) => warnings[position] = warning,
                None if requires_target(trigger, has_formula) => warnings.push(warning),
                None => {}
            }
        }
    }
    warnings
}

/// Whether `trigger` needs one of its [`target_fields`]. It leaves out the types that always require the same field,
/// because [`lint::missing_fields`] knows them.
fn requires_target(trigger: &ScaleTrigger, has_formula: bool) -> bool {
    match trigger.type_.as_str() {
        "elasticsearch"
        | "opensearch"
        | "rabbitmq"
        | "solace-direct-messaging"
        | "solace-event-queue" => true,
        "arangodb"
        | "aws-dynamodb"
        | "azure-app-insights"
        | "couchdb"
        | "datadog"
        | "influxdb"
        | "kubernetes-workload"
        | "metrics-api"
        | "openstack-metric"
        | "pod-metric"
        | "postgresql"
        | "predictkube" => !has_formula,
        _ => false,
    }
}

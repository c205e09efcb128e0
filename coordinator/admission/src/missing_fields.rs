//! The fields that triggers lack. The webhook reads no Secrets, so it cannot find them by building the triggers.

use neap_api::ScaleTrigger;
use neap_triggers::lint::{self, Warning};

/// Returns a warning for each required field that `triggers` lack. `has_formula` says that they are inputs of a formula.
#[must_use]
pub fn missing_fields(triggers: &[ScaleTrigger], has_formula: bool) -> Vec<Warning> {
    let mut warnings = lint::missing_fields(triggers);
    for (index, trigger) in triggers.iter().enumerate() {
        let fields = required_targets(trigger, has_formula);
        if let Some(first) = fields.first()
            && !fields.iter().any(|field| has(trigger, field))
        {
            warnings.push(Warning {
                code: "missing-field",
                field: format!("spec.triggers[{index}].metadata.{first}"),
                message: format!("{} does not work without a target value", trigger.type_),
                remedy: format!("set {}", fields.join(" or ")),
            });
        }
    }
    warnings
}

/// Returns the fields for a target value of which `trigger` needs one. It leaves out those that are always required,
/// because [`lint::missing_fields`] knows them.
fn required_targets(trigger: &ScaleTrigger, has_formula: bool) -> &'static [&'static str] {
    match trigger.type_.as_str() {
        "elasticsearch" | "opensearch" if trigger.authentication_ref().is_none() => {
            &["targetValue"]
        }
        "rabbitmq" if has(trigger, "mode") => &["value"],
        "solace-direct-messaging" => &[
            "aggregatedClientTxByteRateTarget",
            "aggregatedClientAverageTxByteRateTarget",
            "aggregatedClientTxMsgRateTarget",
            "aggregatedClientAverageTxMsgRateTarget",
        ],
        "solace-event-queue" => &[
            "messageCountTarget",
            "messageSpoolUsageTarget",
            "messageReceiveRateTarget",
        ],
        _ if has_formula => &[],
        "arangodb" | "couchdb" => &["queryValue"],
        "aws-dynamodb" | "azure-app-insights" | "metrics-api" => &["targetValue"],
        "datadog" => &["targetValue", "queryValue"],
        "influxdb" => &["thresholdValue"],
        "kubernetes-workload" => &["value"],
        "openstack-metric" | "pod-metric" | "predictkube" => &["threshold"],
        "postgresql" => &["targetQueryValue"],
        _ => &[],
    }
}

fn has(trigger: &ScaleTrigger, field: &str) -> bool {
    let value = trigger.metadata.get(field);
    value.is_some_and(|value| !value.trim().is_empty())
}

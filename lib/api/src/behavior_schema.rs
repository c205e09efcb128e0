//! Schema of `HorizontalPodAutoscalerBehavior` (autoscaling/v2), as in KEDA's definitions.
//!
//! It describes only the structure. [`validate`](crate::validate) checks the values.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

use crate::quantities::QUANTITY;

/// Returns the schema of the field `behavior`.
pub(crate) fn behavior(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "description": "Speed and stabilization of scaling up and down, as in autoscaling/v2.",
        "properties": {
            "scaleDown": rules("Scaling down. By default to the minimum within 15 s, after a stabilization window of 300 s."),
            "scaleUp": rules("Scaling up. By default by the larger of 4 pods and 100 percent within 15 s, without a stabilization window."),
        },
    })
}

fn rules(description: &str) -> Value {
    json!({
        "type": "object",
        "description": description,
        "properties": {
            "policies": {
                "type": "array",
                "description": "Scaling policies. Defaults to those of the direction.",
                "x-kubernetes-list-type": "atomic",
                "items": {
                    "type": "object",
                    "description": "One scaling policy.",
                    "required": ["periodSeconds", "type", "value"],
                    "properties": {
                        "periodSeconds": integer("The period in seconds, 1 to 1800."),
                        "type": string("Pods or Percent."),
                        "value": integer("Maximum change within the period, above 0."),
                    },
                },
            },
            "selectPolicy": string("Which policy applies: Max (default), Min, or Disabled for no scaling in this direction."),
            "stabilizationWindowSeconds": integer("Stabilization window in seconds, 0 to 3600."),
            "tolerance": {
                "description": "Tolerated deviation of the ratio of value and target from 1, such as 0.05. Defaults to 0.1.",
                "pattern": QUANTITY,
                "x-kubernetes-int-or-string": true,
            },
        },
    })
}

fn integer(description: &str) -> Value {
    json!({ "type": "integer", "format": "int32", "description": description })
}

fn string(description: &str) -> Value {
    json!({ "type": "string", "description": description })
}

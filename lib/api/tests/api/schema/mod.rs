//! Admits objects as an API server does. To the product's check of the schema it adds defaults and the CEL rule.

use neap_api::schema::{self, Problem};
use serde_json::Value;

/// Applies the defaults of the schema to `object`, and returns the fields that violate the schema. Unknown fields do
/// not, because an API server drops them. Returns `None` if Neap does not read `kind`.
pub(crate) fn admit(kind: &str, object: &mut Value) -> Option<Vec<String>> {
    let schema = schema::all().iter().find(|schema| schema.kind == kind)?;
    set_defaults(&schema.root, object);
    // The API server does not pass metadata through the schema.
    let mut content = object.clone();
    content.as_object_mut()?.remove("metadata");
    let violations = schema.check(&content).into_iter();
    let mut fields: Vec<_> = violations
        .filter(|violation| !matches!(violation.problem, Problem::Unknown { .. }))
        .map(|violation| violation.field)
        .collect();
    if kind == "ScaledObject" && fields.is_empty() && has_minimum_above_maximum(&object["spec"]) {
        fields.push("spec".to_owned());
    }
    Some(fields)
}

fn set_defaults(schema: &Value, value: &mut Value) {
    match value {
        Value::Object(map) => {
            if let Some(properties) = schema.get("properties").and_then(Value::as_object) {
                for (name, child) in properties {
                    // As in the API server, the default also replaces null.
                    if let Some(default) = child.get("default")
                        && map.get(name).is_none_or(Value::is_null)
                    {
                        map.insert(name.clone(), default.clone());
                    }
                    if let Some(present) = map.get_mut(name) {
                        set_defaults(child, present);
                    }
                }
            } else if let Some(child) = schema.get("additionalProperties") {
                map.values_mut().for_each(|v| set_defaults(child, v));
            }
        }
        Value::Array(list) => {
            if let Some(child) = schema.get("items") {
                list.iter_mut().for_each(|v| set_defaults(child, v));
            }
        }
        _ => {}
    }
}

fn has_minimum_above_maximum(spec: &Value) -> bool {
    let max = spec["maxReplicaCount"].as_i64();
    let max = max.unwrap_or(i64::from(neap_api::DEFAULT_MAX_REPLICAS));
    spec["minReplicaCount"]
        .as_i64()
        .is_some_and(|min| min > max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn errors(spec: Value) -> Vec<String> {
        admit("ScaledObject", &mut json!({"spec": spec})).unwrap()
    }

    #[test]
    fn a_valid_object_is_accepted_and_gets_defaults() {
        let mut object = json!({"spec": {
            "scaleTargetRef": {"name": "a"},
            "triggers": [{"type": "cron", "metadata": {"start": "0 0 * * *"}}],
            "fallback": {"failureThreshold": 1, "replicas": 2, "behavior": null},
            "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {"scaleUp": {"tolerance": 0}}}},
        }});
        assert_eq!(admit("ScaledObject", &mut object), Some(vec![]));
        assert_eq!(object["spec"]["fallback"]["behavior"], "static");
    }

    #[test]
    fn each_field_that_violates_the_schema_is_named() {
        assert_eq!(
            errors(json!({
                "scaleTargetRef": {"name": ""},
                "pollingInterval": 0,
                "cooldownPeriod": "300",
                "idleReplicaCount": null,
                "triggers": [{"type": "cron", "metadata": {"desiredReplicas": 5}, "authenticationRef": {"kind": "Secret"}}],
            })),
            [
                "spec.cooldownPeriod",
                "spec.idleReplicaCount",
                "spec.pollingInterval",
                "spec.scaleTargetRef.name",
                "spec.triggers[0].authenticationRef.name",
                "spec.triggers[0].authenticationRef.kind",
                "spec.triggers[0].metadata.desiredReplicas",
            ]
        );
        assert_eq!(
            errors(json!({"scaleTargetRef": {"name": "a"}, "triggers": []})),
            ["spec.triggers"]
        );
        assert_eq!(
            errors(
                json!({"scaleTargetRef": {"name": "a"}, "triggers": [{"type": "a", "metadata": {}}], "minReplicaCount": 101})
            ),
            ["spec"]
        );
    }

    #[test]
    fn other_kinds_are_not_validated() {
        assert_eq!(admit("Pod", &mut json!({})), None);
    }
}

//! Schema of `jobTargetRef`: the JobSpec of batch/v1 without descriptions.
//!
//! With descriptions the definition would exceed 600 KiB, which is too large for the annotation of client-side
//! `kubectl apply`. `ephemeralContainers` is not described, because templates may not have them.

use k8s_openapi::api::batch::v1::JobSpec;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Value, json};

/// Returns the schema of the field `jobTargetRef`.
pub(crate) fn job_spec(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = JobSpec::json_schema(generator);
    if let Some(pod) = schema
        .pointer_mut("/properties/template/properties/spec/properties")
        .and_then(Value::as_object_mut)
    {
        pod.insert(
            "ephemeralContainers".to_owned(),
            json!({"type": "array", "items": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}),
        );
    }
    for child in schema.ensure_object().values_mut() {
        remove_details(child);
    }
    schema.insert(
        "description".to_owned(),
        "The Job to run: a batch/v1 JobSpec, as `kubectl explain job.spec` describes it.".into(),
    );
    schema
}

/// Metadata fields that users may set in a template.
///
/// The API server sets the others, but generated manifests often have them (`creationTimestamp: null`). The API server
/// drops fields that are not in the schema, and would reject a null value for those that are.
const TEMPLATE_METADATA: [&str; 5] = ["annotations", "finalizers", "labels", "name", "namespace"];

/// Removes descriptions, and the fields that the API server sets from embedded metadata.
fn remove_details(node: &mut Value) {
    match node {
        Value::Object(map) => {
            // A property named "description" has an object here and is kept.
            if map.get("description").is_some_and(Value::is_string) {
                map.remove("description");
            }
            if map.contains_key("managedFields") {
                map.retain(|name, _| TEMPLATE_METADATA.contains(&name.as_str()));
            }
            if is_reference(map)
                && let Some(Value::Array(required)) = map.get_mut("required")
            {
                required.retain(|name| name != "name");
            }
            map.values_mut().for_each(remove_details);
        }
        Value::Array(list) => list.iter_mut().for_each(remove_details),
        _ => {}
    }
}

/// Returns whether a schema is that of a reference to a Secret or ConfigMap, whose name may be absent. Only these have
/// both `name` and `optional`.
fn is_reference(schema: &serde_json::Map<String, Value>) -> bool {
    schema
        .get("properties")
        .and_then(Value::as_object)
        .is_some_and(|p| p.contains_key("name") && p.contains_key("optional"))
}

//! Checks an object against the schema of its kind, as an API server does: types, required fields and limits.

use std::collections::VecDeque;
use std::sync::LazyLock;

use k8s_openapi::api::autoscaling::{v1, v2};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;

use crate::crd;

/// Maximum number of unknown fields that are reported for one object, and of other violations.
const MAX_VIOLATIONS: usize = 50;
/// Maximum number of characters of a value or key in a violation.
const MAX_SHOWN: usize = 200;

/// A kind that Neap reads, in one version.
#[derive(Debug)]
pub struct Schema {
    /// `apiVersion`.
    pub api_version: String,
    /// `kind`.
    pub kind: String,
    /// Name of the resource in URLs.
    pub plural: String,
    /// Whether its objects belong to a namespace.
    pub is_namespaced: bool,
    /// The OpenAPI schema.
    pub root: Value,
    is_built_in: bool,
}

/// A field that does not follow the schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation<'a> {
    /// Path of the field, such as `spec.triggers[0].type`.
    pub field: String,
    /// What is wrong with it.
    pub problem: Problem<'a>,
}

/// See [`Violation`]. Values are JSON, and shortened if they are long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem<'a> {
    /// It is required.
    Missing,
    /// The schema does not have it. An API server drops it, unless the client asks for strict validation.
    Unknown {
        /// Its key.
        name: String,
        /// The fields that its parent may have.
        known: Vec<&'a str>,
    },
    /// The value has another type.
    WrongType {
        /// The value.
        value: String,
        /// The type as OpenAPI calls it, or `integer or string`.
        expected: &'a str,
    },
    /// The value is beyond a limit, or not among the listed ones.
    NotAllowed {
        /// The value.
        value: String,
        /// A clause such as "it must be 1 or more".
        allowed: String,
    },
}

/// Returns the schemas of the custom resources and of the HPA. The current version of a kind is the first.
pub fn all() -> &'static [Schema] {
    static ALL: LazyLock<Vec<Schema>> = LazyLock::new(|| {
        let metadata = schema_of::<ObjectMeta>();
        let custom = crd::all()
            .into_iter()
            .chain([crd::vertical_pod_autoscaler()]);
        let mut all: Vec<_> = custom.map(|crd| Schema::custom(crd, &metadata)).collect();
        all.push(Schema::built_in::<v2::HorizontalPodAutoscaler>());
        all.push(Schema::built_in::<v1::HorizontalPodAutoscaler>());
        all
    });
    &ALL
}

fn schema_of<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::openapi3().with(|settings| settings.inline_subschemas = true);
    settings.into_generator().into_root_schema_for::<T>().into()
}

impl Schema {
    fn custom(mut definition: Value, metadata: &Value) -> Self {
        let mut root = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take();
        // A definition leaves these to the API server.
        root["properties"]["metadata"] = metadata.clone();
        for field in ["apiVersion", "kind"] {
            root["properties"][field]["type"] = "string".into();
        }
        let spec = &definition["spec"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let version = text(&spec["versions"][0]["name"]);
        Self {
            api_version: format!("{}/{version}", text(&spec["group"])),
            kind: text(&spec["names"]["kind"]),
            plural: text(&spec["names"]["plural"]),
            is_namespaced: spec["scope"] == "Namespaced",
            root,
            is_built_in: false,
        }
    }

    fn built_in<T: JsonSchema + k8s_openapi::Resource>() -> Self {
        Self {
            api_version: T::API_VERSION.to_owned(),
            kind: T::KIND.to_owned(),
            plural: T::URL_PATH_SEGMENT.to_owned(),
            is_namespaced: true,
            root: schema_of::<T>(),
            is_built_in: true,
        }
    }

    /// Returns the violations of `object`. Rules in CEL and patterns are left to [`validate`](crate::validate).
    pub fn check(&self, object: &Value) -> Vec<Violation<'_>> {
        let mut violations = Vec::new();
        self.check_value(&self.root, object, "", &mut violations);
        violations
    }

    /// Returns the shortest path in the spec of a field that is called `name`.
    pub fn path_of(&self, name: &str) -> Option<String> {
        let mut queue = VecDeque::from([("spec".to_owned(), &self.root["properties"]["spec"])]);
        while let Some((path, schema)) = queue.pop_front() {
            queue.extend(schema.get("items").map(|item| (format!("{path}[]"), item)));
            for (key, child) in schema["properties"].as_object().into_iter().flatten() {
                if key == name {
                    return Some(join(&path, key));
                }
                queue.push_back((join(&path, key), child));
            }
        }
        None
    }

    /// Descends only as deep as the schema.
    fn check_value<'a>(
        &self,
        schema: &'a Value,
        value: &Value,
        path: &str,
        violations: &mut Vec<Violation<'a>>,
    ) {
        if let Some(expected) = self.other_type(schema, value) {
            let value = shown(value);
            return add(violations, path, Problem::WrongType { value, expected });
        }
        if let Some(allowed) = broken_limit(schema, value) {
            let value = shown(value);
            add(violations, path, Problem::NotAllowed { value, allowed });
        }
        if let (Some(schema), Some(items)) = (schema.get("items"), value.as_array()) {
            for (index, item) in items.iter().enumerate() {
                self.check_value(schema, item, &format!("{path}[{index}]"), violations);
            }
        }
        let Some(fields) = value.as_object() else {
            return;
        };
        let properties = &schema["properties"];
        let required = schema["required"].as_array().into_iter().flatten();
        for name in required.filter_map(Value::as_str) {
            if !fields.contains_key(name) && properties[name].get("default").is_none() {
                add(violations, &join(path, name), Problem::Missing);
            }
        }
        for (name, field) in fields {
            let path = join(path, name);
            if let Some(schema) = properties.get(name).or(schema.get("additionalProperties")) {
                self.check_value(schema, field, &path, violations);
            } else if let Some(known) = properties.as_object() {
                let problem = Problem::Unknown {
                    name: format!("{name:.MAX_SHOWN$}"),
                    known: known.keys().map(String::as_str).collect(),
                };
                add(violations, &path, problem);
            }
        }
    }

    /// Returns the allowed type if `value` has another one.
    fn other_type<'a>(&self, schema: &'a Value, value: &Value) -> Option<&'a str> {
        let is_integer = value.as_f64().is_some_and(|number| number.fract() == 0.0);
        if schema["x-kubernetes-int-or-string"] == true {
            // Only the quantities of built-in kinds may be fractions without quotes.
            let is_valid =
                value.is_string() || is_integer || (self.is_built_in && value.is_number());
            return (!is_valid).then_some("integer or string");
        }
        let expected = schema["type"].as_str()?;
        let is_valid = match expected {
            "object" => value.is_object(),
            "array" => value.is_array(),
            "string" => value.is_string(),
            "boolean" => value.is_boolean(),
            "number" => value.is_number(),
            "integer" => is_integer,
            _ => true,
        };
        (!is_valid).then_some(expected)
    }
}

fn add<'a>(violations: &mut Vec<Violation<'a>>, field: &str, problem: Problem<'a>) {
    // Unknown fields are counted apart, so that they cannot hide a violation for which the object is refused.
    let is_unknown = |problem: &Problem<'_>| matches!(problem, Problem::Unknown { .. });
    let alike = violations
        .iter()
        .filter(|other| is_unknown(&other.problem) == is_unknown(&problem));
    if alike.count() < MAX_VIOLATIONS {
        let field = field.to_owned();
        violations.push(Violation { field, problem });
    }
}

/// Returns what is allowed, if `value` is not.
fn broken_limit(schema: &Value, value: &Value) -> Option<String> {
    if let Some(listed) = schema["enum"].as_array()
        && !listed.contains(value)
    {
        let listed: Vec<_> = listed.iter().map(Value::to_string).collect();
        return Some(format!("it must be one of {}", listed.join(", ")));
    }
    let (length, limit, unit) = match value {
        Value::Number(number) => return broken_range(schema, number.as_f64()?),
        Value::String(text) => (text.chars().count(), "minLength", "characters"),
        Value::Array(items) => (items.len(), "minItems", "items"),
        _ => return None,
    };
    match schema[limit]
        .as_u64()
        .filter(|min| (length as u64) < *min)?
    {
        1 => Some("it must not be empty".to_owned()),
        min => Some(format!("it must have at least {min} {unit}")),
    }
}

fn broken_range(schema: &Value, number: f64) -> Option<String> {
    let of_format = |limit: i32| (schema["format"] == "int32").then_some(f64::from(limit));
    let min = schema["minimum"].as_f64().or(of_format(i32::MIN));
    let max = schema["maximum"].as_f64().or(of_format(i32::MAX));
    match (min, max) {
        (Some(min), _) if number < min => Some(format!("it must be {min} or more")),
        (_, Some(max)) if number > max => Some(format!("it must be {max} or less")),
        _ => None,
    }
}

fn shown(value: &Value) -> String {
    let mut text = value.to_string();
    if let Some((end, _)) = text.char_indices().nth(MAX_SHOWN) {
        text.replace_range(end.., "...");
    }
    text
}

fn join(path: &str, name: &str) -> String {
    if name.contains(['.', '/', '[']) {
        format!("{path}[{name:.MAX_SHOWN$}]")
    } else if path.is_empty() {
        format!("{name:.MAX_SHOWN$}")
    } else {
        format!("{path}.{name:.MAX_SHOWN$}")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unknown_fields_do_not_hide_a_wrong_type() {
        let mut object = json!({"spec": {}});
        for number in 0..2 * MAX_VIOLATIONS {
            object["spec"][format!("a{number}")] = json!(1);
        }
        object["spec"]["maxReplicaCount"] = json!("many");
        let schema = all().iter().find(|schema| schema.kind == "ScaledObject");
        let violations = schema.unwrap().check(&object);
        let mut fields = violations.iter().map(|violation| violation.field.as_str());
        assert!(fields.any(|field| field == "spec.maxReplicaCount"));
    }
}

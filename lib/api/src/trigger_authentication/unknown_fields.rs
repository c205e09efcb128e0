//! Finds the fields that a later version of KEDA has added.
//!
//! Ignoring one could send a request with the wrong identity.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::TriggerAuthenticationSpec;

/// Further fields are not named.
const MAX_FIELDS: usize = 10;

// With `remote = "Self"`, the derived code is in inherent functions of the same names.
impl Serialize for TriggerAuthenticationSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for TriggerAuthenticationSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let written = Value::deserialize(deserializer)?;
        let mut spec = Self::deserialize(&written).map_err(D::Error::custom)?;
        let kept = serde_json::to_value(&spec).map_err(D::Error::custom)?;
        find_dropped("spec", &written, &kept, &mut spec.unknown_fields);
        Ok(spec)
    }
}

/// Descends only as deep as `kept`, whose depth the types limit.
fn find_dropped(path: &str, written: &Value, kept: &Value, dropped: &mut Vec<String>) {
    match (written, kept) {
        (Value::Object(fields), Value::Object(_)) => {
            for (name, value) in fields {
                find_dropped(&format!("{path}.{name:.100}"), value, &kept[name], dropped);
            }
        }
        (Value::Array(items), Value::Array(_)) => {
            for (index, item) in items.iter().enumerate() {
                find_dropped(&format!("{path}[{index}]"), item, &kept[index], dropped);
            }
        }
        // Known fields are dropped too if they are empty.
        (Value::Null, _) => {}
        (Value::Object(fields), _) if fields.is_empty() => {}
        (Value::Array(items), _) if items.is_empty() => {}
        (_, Value::Null) if dropped.len() < MAX_FIELDS => dropped.push(path.to_owned()),
        _ => {}
    }
}

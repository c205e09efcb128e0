//! Reads the fields of objects, which may have anything in them.

use neap_units::Quantity;
use serde_json::Value;

use crate::history::ObjectRef;
use crate::report::Verdict;

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

/// Returns a quantity in cores or bytes. A custom resource keeps a number as it was written.
pub(crate) fn amount(value: &Value) -> Option<f64> {
    let parse = || Some(text(value)?.parse::<Quantity>().ok()?.approximate_f64());
    value.as_f64().or_else(parse)
}

pub(super) fn count(value: &Value) -> Option<u32> {
    u32::try_from(value.as_u64()?).ok()
}

pub(super) fn object_ref(object: &Value) -> ObjectRef {
    let (metadata, owned) = (&object["metadata"], |value| {
        text(value).unwrap_or_default().to_owned()
    });
    let owner = items(&metadata["ownerReferences"]).next();
    ObjectRef {
        api_version: owned(&object["apiVersion"]),
        kind: owned(&object["kind"]),
        namespace: owned(&metadata["namespace"]),
        name: owned(&metadata["name"]),
        owner: owner.map(|owner| format!("{} {}", owned(&owner["kind"]), owned(&owner["name"]))),
    }
}

pub(super) fn verdict(object: &Value, obstacles: Vec<String>) -> Verdict {
    let ObjectRef {
        kind,
        namespace,
        name,
        ..
    } = object_ref(object);
    Verdict {
        namespace,
        kind,
        name,
        obstacles,
    }
}

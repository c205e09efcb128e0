//! Reads sizes from the JSON of Kubernetes objects. An invalid value counts as absent.

use neap_units::Quantity;
use serde::Deserialize;
use serde_json::Value;

use crate::rule::LimitRange;
use crate::{PerResource, Requirements, Resource};

/// Returns the millicores or bytes in a list of resources.
pub fn amount(list: &Value, resource: Resource) -> Option<u64> {
    match resource {
        Resource::Cpu => thousandths(list, resource),
        Resource::Memory => quantity(list, resource)?.value().try_into().ok(),
    }
}

/// Reads an item of a LimitRange's `spec.limits`, if it is for pods or containers.
pub fn limit_range(item: &Value) -> Option<LimitRange> {
    Some(LimitRange {
        per_pod: match item["type"].as_str()? {
            "Pod" => true,
            "Container" => false,
            _ => return None,
        },
        min: PerResource::from_fn(|resource| amount(&item["min"], resource)),
        max: PerResource::from_fn(|resource| amount(&item["max"], resource)),
        defaults: PerResource::from_fn(|resource| Requirements {
            request: amount(&item["defaultRequest"], resource),
            limit: amount(&item["default"], resource),
        }),
        max_ratio: PerResource::from_fn(|resource| {
            thousandths(&item["maxLimitRequestRatio"], resource)
        }),
    })
}

fn thousandths(list: &Value, resource: Resource) -> Option<u64> {
    quantity(list, resource)?.milli().get().try_into().ok()
}

fn quantity(list: &Value, resource: Resource) -> Option<Quantity> {
    Quantity::deserialize(list.get(resource.name())?).ok()
}

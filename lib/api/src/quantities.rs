//! Quantities in custom resources. They are kept as written, so that validation can name an invalid one.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{Schema, SchemaGenerator, json_schema};

/// Pattern of quantities in the schemas of Kubernetes.
pub(crate) const QUANTITY: &str = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$";

/// Quantities by the name of their resource.
pub type ResourceList = BTreeMap<String, Quantity>;

/// Returns `cpu` in millicores, or `memory` in bytes, rounded up. Returns `None` if it is absent, invalid or negative.
pub fn amount(list: &ResourceList, resource: &str) -> Option<u64> {
    let quantity: neap_units::Quantity = list.get(resource)?.0.parse().ok()?;
    let amount = match resource {
        "cpu" => quantity.milli().get(),
        _ => quantity.value(),
    };
    amount.try_into().ok()
}

/// Returns the schema of a quantity.
pub(crate) fn quantity(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "pattern": QUANTITY, "x-kubernetes-int-or-string": true })
}

/// Returns the schema of a [`ResourceList`].
pub(crate) fn resource_list(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "additionalProperties": quantity(generator) })
}

//! `startupBoost`, which is stored and validated, but not applied.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::open_enum;
use crate::quantities::quantity;

/// Larger requests during the start.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StartupBoost {
    /// How much more CPU, and for how long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<CpuBoost>,
}

/// How much more CPU, and for how long.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "has(self.factor) == (self.type == 'Factor') && has(self.quantity) == (self.type == 'Quantity')",
    "message": "set either factor or quantity, whichever the type names",
}]))]
pub struct CpuBoost {
    /// Which of factor and quantity is set.
    #[serde(rename = "type")]
    pub type_: BoostType,
    /// Multiplies the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub factor: Option<i32>,
    /// Is added to the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "quantity")]
    pub quantity: Option<Quantity>,
    /// Seconds from readiness to the end of the boost. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_seconds: Option<i32>,
}

open_enum! {
    /// How a boost is given.
    BoostType {
        /// As a multiple of the request.
        Factor = "Factor",
        /// As an addition to it.
        Quantity = "Quantity",
    }
}

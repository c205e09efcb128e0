//! What may be recommended for each container.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::StartupBoost;
use crate::open_enum::open_enum;
use crate::quantities::{ResourceList, quantity, resource_list};

/// What may be recommended for each container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResourcePolicy {
    /// A container follows the policy with its name, or else the one named *. They are not merged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub container_policies: Vec<ContainerPolicy>,
}

/// What may be recommended for one container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ContainerPolicy {
    /// Name of the container, or * for all that have no policy of their own.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub container_name: String,
    /// With Off, the container gets no recommendation and keeps its size. Defaults to Auto.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<ContainerMode>,
    /// Smallest requests.
    #[serde(default, skip_serializing_if = "ResourceList::is_empty")]
    #[schemars(schema_with = "resource_list")]
    pub min_allowed: ResourceList,
    /// Largest requests. Limits may be higher.
    #[serde(default, skip_serializing_if = "ResourceList::is_empty")]
    #[schemars(schema_with = "resource_list")]
    pub max_allowed: ResourceList,
    /// The resources that get a recommendation. Defaults to cpu and memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controlled_resources: Option<Vec<String>>,
    /// Whether limits change in proportion to requests. Defaults to RequestsAndLimits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controlled_values: Option<ControlledValues>,
    /// Factor by which memory grows after an OOM kill. Neap does not apply it, and uses 1.2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "quantity")]
    pub oom_bump_up_ratio: Option<Quantity>,
    /// Smallest growth of memory after an OOM kill. Neap does not apply it, and uses 100Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "quantity")]
    pub oom_min_bump_up: Option<Quantity>,
    /// Seconds whose highest memory usage counts as one sample. Neap does not apply it, and uses a day.
    #[schemars(range(min = 1))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_aggregation_interval_seconds: Option<i32>,
    /// Number of such intervals for which a history is kept. Neap does not apply it, and uses 8.
    #[schemars(range(min = 1))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_aggregation_interval_count: Option<i64>,
    /// More CPU while the container starts. Neap does not apply it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub startup_boost: Option<StartupBoost>,
}

impl ContainerPolicy {
    pub(super) fn unapplied_fields(&self) -> impl Iterator<Item = &'static str> {
        let fields = [
            ("oomBumpUpRatio", self.oom_bump_up_ratio.is_some()),
            ("oomMinBumpUp", self.oom_min_bump_up.is_some()),
            (
                "memoryAggregationIntervalSeconds",
                self.memory_aggregation_interval_seconds.is_some(),
            ),
            (
                "memoryAggregationIntervalCount",
                self.memory_aggregation_interval_count.is_some(),
            ),
            ("startupBoost", self.startup_boost.is_some()),
        ];
        fields
            .into_iter()
            .filter_map(|(name, is_set)| is_set.then_some(name))
    }
}

open_enum! {
    /// Whether a container gets a recommendation.
    ContainerMode {
        /// It does.
        Auto = "Auto",
        /// It does not.
        Off = "Off",
    }
}

open_enum! {
    /// What a resize changes.
    ControlledValues {
        /// Limits keep their ratio to requests.
        RequestsAndLimits = "RequestsAndLimits",
        /// Limits stay as they are.
        RequestsOnly = "RequestsOnly",
    }
}

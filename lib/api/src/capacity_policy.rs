//! `CapacityPolicy`: for how many more pods the cluster should have room.
// The lint reports the type_ of every further printcolumn as a duplicate.
#![allow(clippy::duplicated_attributes)]

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::condition::Condition;

/// The ScaledObjects of one namespace whose new replicas should not wait for nodes, and the size of the buffers that
/// Neap requests for them. ScaledObjects whose pods have equal requests and equal constraints on nodes share a buffer.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    crates(kube_core = "::kube_core"),
    group = "neap.dev",
    version = "v1alpha1",
    kind = "CapacityPolicy",
    plural = "capacitypolicies",
    shortname = "cpol",
    namespaced,
    status = "CapacityPolicyStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "Requests room for new replicas before they need it.",
    printcolumn(
        name = "ScaledObjects",
        type_ = "integer",
        json_path = ".status.scaledObjects"
    ),
    printcolumn(name = "Backend", type_ = "string", json_path = ".status.backend"),
    printcolumn(name = "Buffer", type_ = "integer", json_path = ".status.buffer"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(
        name = "CapacityShort",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="CapacityShort")].status"#
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct CapacityPolicySpec {
    /// Labels of the ScaledObjects. Defaults to all in the namespace. If several policies select a ScaledObject, the first
    /// one by name applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<LabelSelector>,
    /// Seconds that the cluster needs to provision a node. Defaults to what Neap has observed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 30, max = 600))]
    pub horizon_seconds: Option<i32>,
    /// Share of the last seven days whose growth at this time of day the buffer covers. Defaults to 0.75.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1))]
    pub quantile: Option<f64>,
    /// Smallest buffer of pods with equal requirements. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub min_buffer: Option<i32>,
    /// Largest buffer of pods with equal requirements. Defaults to 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub max_buffer: Option<i32>,
    /// How buffers shrink. They grow at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_down: Option<BufferScaleDown>,
    /// How room is requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<CapacityBackend>,
    /// The pressure above which a node is hot. What pods use there beyond their requests is added to the buffer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hot_nodes: Option<HotNodes>,
    /// When no more replicas are added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_replicas: Option<LimitReplicas>,
    /// Whether a replica is added for each pod on a cordoned or lost node. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replace_leaving_pods: Option<bool>,
    /// Whether scaling in removes idle pods first, and then those on the least loaded node. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_cost: Option<bool>,
    /// The nodes that the node autoscaler must not remove. Defaults to none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protect_nodes: Option<ProtectNodes>,
    /// Whether everything is only computed and published. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<bool>,
}

/// How buffers shrink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BufferScaleDown {
    /// Seconds for which a smaller buffer must have sufficed. Defaults to 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 3600))]
    pub stabilization_window_seconds: Option<i32>,
    /// Largest change within a minute, in percent of the buffer. Defaults to 20.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub percent_per_minute: Option<i32>,
}

/// How room is requested. Defaults to Auto: CapacityBuffer if the node autoscaler reads them, else PlaceholderPods.
/// With None, buffers are only published.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CapacityBackend {
    /// The first of the others that works.
    #[default]
    Auto,
    /// With CapacityBuffers.
    CapacityBuffer,
    /// With pods of low priority.
    PlaceholderPods,
    /// Not at all.
    None,
}

/// When no more replicas are added. Defaults to WhenShort: while pods wait and no node is coming. With ToCapacity,
/// also when the existing nodes are full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LimitReplicas {
    /// While pods wait for a node, and none is coming.
    #[default]
    WhenShort,
    /// Also when the existing nodes are full.
    ToCapacity,
    /// Only at `maxReplicaCount`.
    Never,
}

/// The pressure (PSI) above which a node is hot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HotNodes {
    /// Percent of the last minute in which some tasks waited for a CPU. Defaults to 25. 100 is never exceeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub cpu_percent: Option<i32>,
    /// Percent of the last minute in which some tasks waited for memory. Defaults to 10. 100 is never exceeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub memory_percent: Option<i32>,
}

/// The nodes that the node autoscaler must not remove.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProtectNodes {
    /// Nodes whose room the forecast needs within 10 min.
    #[serde(default)]
    pub forecast: bool,
    /// Nodes with running pods of Jobs of this namespace, if the selector matches the pods.
    #[serde(default)]
    pub jobs: bool,
}

impl CapacityPolicySpec {
    /// Returns the share of days whose growth the buffer covers.
    pub fn quantile(&self) -> f64 {
        self.quantile.unwrap_or(0.75)
    }

    /// Returns how room is requested. A dry run requests none.
    pub fn backend(&self) -> CapacityBackend {
        self.unless_dry_run(self.backend.unwrap_or_default(), CapacityBackend::None)
    }

    /// Returns the CPU pressure above which a node is hot, in percent.
    pub fn hot_cpu_percent(&self) -> u32 {
        number(self.hot_nodes.and_then(|hot| hot.cpu_percent), 25)
    }

    /// Returns the memory pressure above which a node is hot, in percent.
    pub fn hot_memory_percent(&self) -> u32 {
        number(self.hot_nodes.and_then(|hot| hot.memory_percent), 10)
    }

    /// Returns when no more replicas are added.
    pub fn limit_replicas(&self) -> LimitReplicas {
        self.unless_dry_run(
            self.limit_replicas.unwrap_or_default(),
            LimitReplicas::Never,
        )
    }

    /// Returns whether replicas are added for pods on leaving nodes.
    pub fn replaces_leaving_pods(&self) -> bool {
        self.unless_dry_run(self.replace_leaving_pods.unwrap_or(true), false)
    }

    /// Returns whether Neap chooses the pods that scaling in removes.
    pub fn sets_deletion_cost(&self) -> bool {
        self.unless_dry_run(self.deletion_cost.unwrap_or(false), false)
    }

    /// Returns which nodes are protected.
    pub fn protect_nodes(&self) -> ProtectNodes {
        self.unless_dry_run(self.protect_nodes, None)
            .unwrap_or_default()
    }

    fn unless_dry_run<T>(&self, value: T, in_dry_run: T) -> T {
        if self.is_dry_run() { in_dry_run } else { value }
    }

    /// Returns the configured time to provision a node.
    pub fn horizon(&self) -> Option<Duration> {
        let seconds = number(Some(self.horizon_seconds?), 0);
        Some(Duration::from_secs(u64::from(seconds)))
    }

    /// Returns the smallest buffer of a scheduling class, in pods.
    pub fn min_buffer(&self) -> u32 {
        number(self.min_buffer, 0)
    }

    /// Returns the largest buffer of a scheduling class, in pods.
    pub fn max_buffer(&self) -> u32 {
        number(self.max_buffer, 10)
    }

    /// Returns the time for which a smaller buffer must have sufficed.
    pub fn stabilization_window(&self) -> Duration {
        let scale_down = self.scale_down.as_ref();
        let seconds = scale_down.and_then(|scale_down| scale_down.stabilization_window_seconds);
        Duration::from_secs(u64::from(number(seconds, 300)))
    }

    /// Returns the largest decrease within a minute, in percent of the buffer.
    pub fn percent_per_minute(&self) -> u32 {
        let scale_down = self.scale_down.as_ref();
        number(
            scale_down.and_then(|scale_down| scale_down.percent_per_minute),
            20,
        )
    }

    /// Returns whether everything is only computed and published.
    pub fn is_dry_run(&self) -> bool {
        self.dry_run == Some(true)
    }
}

/// Returns the value or its default. The schema rejects negative numbers; if one is received anyway, it counts as zero.
fn number(value: Option<i32>, default: u32) -> u32 {
    value.map_or(default, |value| u32::try_from(value).unwrap_or(0))
}

/// Observed state of the buffers. All numbers without a unit are numbers of pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CapacityPolicyStatus {
    /// The generation of the spec that was applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Number of ScaledObjects to which the policy applies.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub scaled_objects: u32,
    /// Seconds that the cluster needs to provision a node, as configured or observed.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub horizon_seconds: u32,
    /// How room is requested. Auto while Neap detects it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<CapacityBackend>,
    /// Number of nodes that the policy protects.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub protected_nodes: u32,
    /// Sum of the buffers.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub buffer: u32,
    /// Pods with equal requests and equal constraints on nodes.
    #[serde(default)]
    pub classes: Vec<CapacityClassStatus>,
    /// Ready, CapacityReady, CapacityShort, CapacityBufferSupported and Overlapping.
    #[serde(default)]
    pub conditions: Vec<Condition>,
}

/// Pods with equal requests and equal constraints on nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CapacityClassStatus {
    /// Name of the class.
    pub name: String,
    /// Requests of one pod, such as "cpu=500m memory=1Gi".
    #[serde(default)]
    pub requests: String,
    /// Replicas that are wanted now.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub wanted: u32,
    /// Expected growth until a new node could be ready.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub growth: u32,
    /// Pods without a node.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub unscheduled: u32,
    /// Pods on nodes that are about to be removed.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub leaving: u32,
    /// What pods on hot nodes use beyond their requests.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub hot: u32,
    /// Further pods that fit on the existing nodes. Absent while the nodes are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i32>")]
    pub free: Option<u32>,
    /// Pods for which there should be room in addition.
    #[serde(default)]
    #[schemars(with = "i32")]
    pub buffer: u32,
}

impl CapacityClassStatus {
    /// Returns the pressure: the pods that need room and do not fit on the existing nodes.
    pub fn pressure(&self) -> Option<u32> {
        let needed = self.unscheduled.saturating_add(self.buffer);
        Some(needed.saturating_sub(self.free?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_spec_has_the_documented_defaults() {
        let spec = CapacityPolicySpec::default();
        assert_eq!(spec.horizon(), None);
        assert_eq!((spec.min_buffer(), spec.max_buffer()), (0, 10));
        assert_eq!(spec.stabilization_window(), Duration::from_secs(300));
        assert_eq!(spec.percent_per_minute(), 20);
        assert!(!spec.is_dry_run());
    }
}

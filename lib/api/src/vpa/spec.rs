//! The object, its target, and when its pods are resized.
// The lint reports the type_ of every further printcolumn as a duplicate.
#![allow(clippy::duplicated_attributes)]

use kube_derive::CustomResource;
use neap_units::TargetRef;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ContainerPolicy, ResourcePolicy, StartupBoost, VerticalPodAutoscalerStatus};
use crate::TargetKind;
use crate::open_enum::open_enum;

/// The workload whose requests should follow its usage, and within which bounds.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    crates(kube_core = "::kube_core"),
    group = "autoscaling.k8s.io",
    version = "v1",
    kind = "VerticalPodAutoscaler",
    plural = "verticalpodautoscalers",
    shortname = "vpa",
    namespaced,
    status = "VerticalPodAutoscalerStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "Recommends requests for the containers of a workload, and resizes its pods.",
    printcolumn(
        name = "Mode",
        type_ = "string",
        json_path = ".spec.updatePolicy.updateMode"
    ),
    printcolumn(
        name = "CPU",
        type_ = "string",
        json_path = ".status.recommendation.containerRecommendations[0].target.cpu"
    ),
    printcolumn(
        name = "Mem",
        type_ = "string",
        json_path = ".status.recommendation.containerRecommendations[0].target.memory"
    ),
    printcolumn(
        name = "Provided",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='RecommendationProvided')].status"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "MinReplicas",
        type_ = "integer",
        json_path = ".spec.updatePolicy.minReplicas",
        priority = 1
    ),
    printcolumn(
        name = "OOMSeconds",
        type_ = "integer",
        json_path = ".spec.updatePolicy.evictAfterOOMSeconds",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
pub struct VerticalPodAutoscalerSpec {
    /// The topmost owner of the pods: a built-in workload, or any kind with a scale subresource.
    pub target_ref: TargetReference,
    /// Whether and when pods are resized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update_policy: Option<UpdatePolicy>,
    /// What may be recommended for each container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_policy: Option<ResourcePolicy>,
    /// At most one. Neap serves the object if there is none, or if its name is default or neap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recommenders: Vec<Recommender>,
    /// More CPU while a pod starts. Neap does not apply it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub startup_boost: Option<StartupBoost>,
}

impl VerticalPodAutoscalerSpec {
    /// Returns the mode with its default.
    pub fn update_mode(&self) -> UpdateMode {
        let policy = self.update_policy.as_ref();
        let mode = policy.and_then(|policy| policy.update_mode.clone());
        mode.unwrap_or(UpdateMode::Recreate)
    }

    /// Returns `resourcePolicy.containerPolicies`.
    pub fn container_policies(&self) -> &[ContainerPolicy] {
        let policy = self.resource_policy.as_ref();
        policy.map_or(&[], |policy| &policy.container_policies)
    }

    /// Returns false if the object asks for another recommender.
    pub fn is_for_neap(&self) -> bool {
        let is_neap = |recommender: &Recommender| matches!(&*recommender.name, "default" | "neap");
        self.recommenders.is_empty() || self.recommenders.iter().any(is_neap)
    }

    /// Returns the paths of the fields that are set, and that Neap does not apply.
    pub fn unapplied_fields(&self) -> Vec<String> {
        let mut fields = Vec::new();
        if self.startup_boost.is_some() {
            fields.push("spec.startupBoost".to_owned());
        }
        let update = self.update_policy.as_ref();
        if update.is_some_and(|update| update.evict_after_oom_seconds.is_some()) {
            fields.push("spec.updatePolicy.evictAfterOOMSeconds".to_owned());
        }
        for (index, policy) in self.container_policies().iter().enumerate() {
            let path = |field| format!("spec.resourcePolicy.containerPolicies[{index}].{field}");
            fields.extend(policy.unapplied_fields().map(path));
        }
        fields
    }
}

/// Names a workload.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct TargetReference {
    /// API group and version. Built-in workloads do not need it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_version: Option<String>,
    /// Kind of the workload.
    pub kind: String,
    /// Name of the workload, in the same namespace.
    pub name: String,
}

impl TargetReference {
    /// Returns the target of an object in `namespace`.
    pub fn in_namespace(&self, namespace: &str) -> TargetRef {
        let written = self.api_version.as_deref().unwrap_or_default();
        let api_version = match (written, &*self.kind) {
            ("", "Job" | "CronJob") => "batch/v1",
            ("", "ReplicationController") => "v1",
            // The VPA finds built-in workloads by their kind alone, so old manifests still have this version.
            ("extensions/v1beta1", _) => "apps/v1",
            _ => written,
        };
        let kind = TargetKind::parse(api_version, &self.kind);
        TargetRef::new(namespace, &kind.api_version(), &kind.kind, &self.name)
    }
}

/// The program that writes the recommendation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Recommender {
    /// Its name.
    pub name: String,
}

/// Whether and when pods are resized.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdatePolicy {
    /// Off only recommends, and Initial resizes only new pods. In all other modes Neap resizes pods in place. It never
    /// evicts them. Defaults to Recreate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update_mode: Option<UpdateMode>,
    /// With fewer pods, running ones are not resized. By default Neap also resizes a single pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_replicas: Option<i32>,
    /// A running pod is resized only if one of its containers meets all of these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub eviction_requirements: Vec<EvictionRequirement>,
    /// Only an OOM kill within this time of the start makes a pod due. Neap does not apply it: every kill counts.
    #[serde(rename = "evictAfterOOMSeconds")]
    #[schemars(range(min = 1))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evict_after_oom_seconds: Option<i32>,
}

open_enum! {
    /// How a recommendation is applied.
    UpdateMode {
        /// Not at all.
        Off = "Off",
        /// Only to new pods.
        Initial = "Initial",
        /// The VPA evicts pods. Neap resizes them.
        Recreate = "Recreate",
        /// The VPA evicts pods that it cannot resize. Neap does not.
        InPlaceOrRecreate = "InPlaceOrRecreate",
        /// Pods are resized.
        InPlace = "InPlace",
        /// A deprecated name of `Recreate`.
        Auto = "Auto",
    }
}

/// A direction in which a request must be off.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EvictionRequirement {
    /// cpu, memory or both. One of them suffices.
    pub resources: Vec<String>,
    /// The direction.
    pub change_requirement: ChangeRequirement,
}

open_enum! {
    /// See [`EvictionRequirement`].
    ChangeRequirement {
        /// The container would grow.
        TargetHigherThanRequests = "TargetHigherThanRequests",
        /// The container would shrink.
        TargetLowerThanRequests = "TargetLowerThanRequests",
    }
}

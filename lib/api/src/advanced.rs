//! `spec.advanced` and `spec.fallback` of a ScaledObject: settings of the HPA, the formula, and replicas while triggers
//! fail.

use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscalerBehavior;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::open_enum;

/// Advanced settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdvancedConfig {
    /// Settings of the HorizontalPodAutoscaler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizontal_pod_autoscaler_config: Option<HorizontalPodAutoscalerConfig>,
    /// Whether deleting the object restores the original replica count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_to_original_replica_count: Option<bool>,
    /// A formula over the triggers' values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling_modifiers: Option<ScalingModifiers>,
}

/// The part of a HorizontalPodAutoscaler that a user may set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HorizontalPodAutoscalerConfig {
    /// Speed and stabilization of scaling up and down, as in autoscaling/v2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::behavior_schema::behavior")]
    pub behavior: Option<HorizontalPodAutoscalerBehavior>,
    /// Name of the HPA. Defaults to keda-hpa-NAME.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

open_enum! {
    /// How the result of the formula is compared with its target.
    ModifiersMetricType {
        /// The target is a value per replica.
        AverageValue = "AverageValue",
        /// The target is a total for all replicas.
        Value = "Value",
    }
}

/// One value made from several triggers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScalingModifiers {
    /// An expression over the names of the triggers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub formula: Option<String>,
    /// Target value of the formula, a number above 0. Required with a formula.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The result above which the object is active. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activation_target: Option<String>,
    /// Defaults to AverageValue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metric_type: Option<ModifiersMetricType>,
}

impl ScalingModifiers {
    /// Returns the formula, unless it is absent or empty.
    pub fn formula(&self) -> Option<&str> {
        self.formula.as_deref().filter(|f| !f.is_empty())
    }

    /// Returns the target, unless it is absent or empty.
    pub fn target(&self) -> Option<&str> {
        self.target.as_deref().filter(|t| !t.is_empty())
    }

    /// Returns the activation target, unless it is absent or empty.
    pub fn activation_target(&self) -> Option<&str> {
        self.activation_target.as_deref().filter(|t| !t.is_empty())
    }

    /// Returns the metric type, unless it is absent or empty.
    pub fn metric_type(&self) -> Option<&ModifiersMetricType> {
        self.metric_type.as_ref().filter(|m| !m.as_str().is_empty())
    }

    /// Returns whether any field is set. `scalingModifiers: {}` counts as absent.
    pub fn is_used(&self) -> bool {
        self.formula().is_some()
            || self.target().is_some()
            || self.activation_target().is_some()
            || self.metric_type().is_some()
    }
}

open_enum! {
    /// How the number of replicas is chosen while a trigger fails.
    FallbackBehavior {
        /// `fallback.replicas`.
        Static = "static",
        /// The current number of replicas.
        CurrentReplicas = "currentReplicas",
        /// The larger of `fallback.replicas` and the current number.
        CurrentReplicasIfHigher = "currentReplicasIfHigher",
        /// The smaller of `fallback.replicas` and the current number.
        CurrentReplicasIfLower = "currentReplicasIfLower",
        /// The result of the formula, in which failed triggers are nil.
        ScalingModifiers = "scalingModifiers",
    }
}

/// What holds after a trigger has failed several times in a row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Fallback {
    /// Number of consecutive failures after which the next one starts the fallback.
    #[schemars(range(min = 0))]
    pub failure_threshold: i32,
    /// Replicas during the fallback.
    #[schemars(range(min = 0))]
    pub replicas: i32,
    /// How the fallback replicas and the current replicas are combined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = "static"))]
    pub behavior: Option<FallbackBehavior>,
}

impl Fallback {
    /// Returns the behavior, `Static` by default.
    pub fn behavior(&self) -> FallbackBehavior {
        match &self.behavior {
            Some(behavior) if !behavior.as_str().is_empty() => behavior.clone(),
            _ => FallbackBehavior::Static,
        }
    }
}

//! `VerticalPodAutoscaler` (`autoscaling.k8s.io/v1`), with all fields of the Vertical Pod Autoscaler 1.7.

mod resource_policy;
mod spec;
mod startup_boost;
mod status;

pub use crate::quantities::{ResourceList, amount};
pub use resource_policy::{ContainerMode, ContainerPolicy, ControlledValues, ResourcePolicy};
pub use spec::{
    ChangeRequirement, EvictionRequirement, Recommender, TargetReference, UpdateMode, UpdatePolicy,
    VerticalPodAutoscaler, VerticalPodAutoscalerSpec,
};
pub use startup_boost::{BoostType, CpuBoost, StartupBoost};
pub use status::{
    ContainerRecommendation, PodRecommendation, VerticalPodAutoscalerStatus, VpaCondition,
};

//! What a VerticalPodAutoscaler allows.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use neap_api::vpa;

use crate::{PerResource, Recommendation, Resource};

/// The policies of a valid VerticalPodAutoscaler.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Policy {
    /// `updateMode`.
    pub mode: Mode,
    /// With fewer pods, only new ones are resized.
    pub min_replicas: usize,
    /// `evictionRequirements`. One container of a pod has to meet all of them.
    pub requirements: Vec<ChangeRequirement>,
    /// The policies by container name.
    pub named: BTreeMap<String, ContainerPolicy>,
    /// The policy named `*`.
    pub others: ContainerPolicy,
}

/// `updateMode`. Only the last two let a memory limit fall.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mode {
    /// No pod is resized.
    Off,
    /// Only new pods are.
    Initial,
    /// Also named `Auto`.
    #[default]
    Recreate,
    /// The VPA evicts if a resize fails.
    InPlaceOrRecreate,
    /// The VPA never evicts.
    InPlace,
}

/// One of the `evictionRequirements`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangeRequirement {
    /// One of these has to meet it.
    pub resources: PerResource<bool>,
    /// How the target has to compare with the request.
    pub direction: Ordering,
}

/// One of the `containerPolicies`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerPolicy {
    pub(super) off: bool,
    pub(super) uncontrolled: PerResource<bool>,
    pub(super) requests_only: bool,
    pub(super) min_allowed: PerResource<Option<u64>>,
    pub(super) max_allowed: PerResource<Option<u64>>,
}

impl Policy {
    /// Returns the policy of a container. One with its name replaces `*` entirely.
    pub fn container(&self, name: &str) -> &ContainerPolicy {
        self.named.get(name).unwrap_or(&self.others)
    }
}

impl ContainerPolicy {
    /// Returns whether its mode is `Off`.
    pub fn is_off(&self) -> bool {
        self.off
    }

    /// Returns whether `resource` is recommended and resized.
    pub fn controls(&self, resource: Resource) -> bool {
        !self.off && !self.uncontrolled[resource]
    }

    /// Applies `minAllowed`, and then `maxAllowed`.
    pub fn cap(&self, resource: Resource, recommendation: Recommendation) -> Recommendation {
        let min = self.min_allowed[resource].unwrap_or(0);
        let max = self.max_allowed[resource].unwrap_or(u64::MAX);
        let cap = |amount: u64| amount.max(min).min(max);
        Recommendation {
            lower_bound: cap(recommendation.lower_bound),
            target: cap(recommendation.target),
            upper_bound: cap(recommendation.upper_bound),
        }
    }
}

impl From<&vpa::VerticalPodAutoscalerSpec> for Policy {
    fn from(spec: &vpa::VerticalPodAutoscalerSpec) -> Self {
        let update = spec.update_policy.clone().unwrap_or_default();
        let mut named = BTreeMap::new();
        for policy in spec.container_policies() {
            named
                .entry(policy.container_name.clone())
                .or_insert_with(|| ContainerPolicy::from(policy));
        }
        Self {
            mode: match spec.update_mode() {
                vpa::UpdateMode::Initial => Mode::Initial,
                vpa::UpdateMode::Recreate | vpa::UpdateMode::Auto => Mode::Recreate,
                vpa::UpdateMode::InPlaceOrRecreate => Mode::InPlaceOrRecreate,
                vpa::UpdateMode::InPlace => Mode::InPlace,
                _ => Mode::Off,
            },
            min_replicas: usize::try_from(update.min_replicas.unwrap_or(0)).unwrap_or(0),
            requirements: update
                .eviction_requirements
                .iter()
                .map(Into::into)
                .collect(),
            others: named.remove("*").unwrap_or_default(),
            named,
        }
    }
}

impl From<&vpa::EvictionRequirement> for ChangeRequirement {
    fn from(requirement: &vpa::EvictionRequirement) -> Self {
        Self {
            resources: PerResource::from_fn(|resource| lists(&requirement.resources, resource)),
            direction: match requirement.change_requirement {
                vpa::ChangeRequirement::TargetLowerThanRequests => Ordering::Less,
                _ => Ordering::Greater,
            },
        }
    }
}

impl From<&vpa::ContainerPolicy> for ContainerPolicy {
    fn from(policy: &vpa::ContainerPolicy) -> Self {
        // As in the VPA, a bound of zero is no bound.
        let bounds = |list| {
            PerResource::from_fn(|resource| {
                vpa::amount(list, resource.name()).filter(|bound| *bound > 0)
            })
        };
        let controlled = policy.controlled_resources.as_ref();
        Self {
            off: policy.mode == Some(vpa::ContainerMode::Off),
            uncontrolled: PerResource::from_fn(|resource| {
                controlled.is_some_and(|names| !lists(names, resource))
            }),
            requests_only: policy.controlled_values == Some(vpa::ControlledValues::RequestsOnly),
            min_allowed: bounds(&policy.min_allowed),
            max_allowed: bounds(&policy.max_allowed),
        }
    }
}

fn lists(names: &[String], resource: Resource) -> bool {
    names.iter().any(|name| name == resource.name())
}

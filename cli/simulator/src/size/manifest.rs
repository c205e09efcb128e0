//! Finds the VerticalPodAutoscaler of a target, and connects it to the load.

use neap_api::validate;
use neap_api::vpa::VerticalPodAutoscaler;
use neap_engine::{MetricSpec, ResourceTarget, ScalingSpec};
use neap_manifest::Document;
use neap_size::rule::{ContainerPolicy, Horizontal, Policy, Threshold};
use neap_size::{PerResource, Resource};

use super::resize::{Sizing, amount};
use crate::load::Load;

/// A VerticalPodAutoscaler for the target of a simulated object.
#[derive(Debug)]
pub(crate) struct Vpa {
    policy: Policy,
    horizontal: Vec<Horizontal>,
}

impl Vpa {
    /// Returns the first among `documents` for the target of `spec`, or why it cannot be simulated.
    pub(crate) fn find(
        documents: &[Document],
        spec: &ScalingSpec,
        neap_scales: bool,
    ) -> Result<Option<Self>, String> {
        let is_for_target = |document: &&Document| {
            let field = |name| document.get::<String>(name);
            document.is("autoscaling.k8s.io", "VerticalPodAutoscaler")
                && document
                    .head
                    .namespace()
                    .is_none_or(|namespace| namespace == spec.namespace)
                && field("spec.targetRef.name").as_ref() == Some(&spec.target_name)
                && field("spec.targetRef.kind").as_deref() == spec.target_kind.rsplit('.').next()
        };
        let Some(document) = documents.iter().find(is_for_target) else {
            return Ok(None);
        };
        let vpa: VerticalPodAutoscaler = document.parse().map_err(|error| error.to_string())?;
        if let Some(refusal) = validate::vertical_pod_autoscaler(&vpa.spec).first() {
            return Err(refusal.to_string());
        }
        if !vpa.spec.is_for_neap() {
            return Err("spec.recommenders names neither default nor neap".to_owned());
        }
        Ok(Some(Self {
            policy: Policy::from(&vpa.spec),
            horizontal: horizontal_targets(spec, neap_scales),
        }))
    }

    /// Returns the column with the usage of each resource: that of its trigger, or a spare one with its name.
    /// `of_triggers` are the columns that the triggers of `spec` read.
    pub(crate) fn columns(
        spec: &ScalingSpec,
        load: &Load,
        of_triggers: &[Option<usize>],
    ) -> PerResource<Option<usize>> {
        PerResource::from_fn(|wanted| {
            let trigger = spec.triggers.iter().position(|trigger| {
                matches!(trigger.metric, MetricSpec::Resource { resource, .. } if resource.name() == wanted.name())
            });
            let mut spare = (0..load.columns.len()).filter(|at| !of_triggers.contains(&Some(*at)));
            match trigger {
                Some(trigger) => of_triggers[trigger],
                None => spare.find(|at| load.columns[*at].name.eq_ignore_ascii_case(wanted.name())),
            }
        })
    }

    /// Returns `None` if the load has no usage.
    pub(crate) fn sizing<'a>(
        &self,
        load: &'a Load,
        columns: PerResource<Option<usize>>,
    ) -> Option<Sizing<'a>> {
        columns.cpu.or(columns.memory)?;
        Some(Sizing {
            container: self.container().to_owned(),
            policy: self.policy.clone(),
            horizontal: self.horizontal.clone(),
            usage: PerResource::from_fn(|resource| Some(&load.columns[columns[resource]?].series)),
        })
    }

    /// Guesses which container the simulated one stands for. Beside `*`, named policies are usually for sidecars.
    fn container(&self) -> &str {
        let of_trigger = self
            .horizontal
            .iter()
            .find_map(|one| one.container.as_ref());
        let has_wildcard =
            !self.policy.others.is_off() && self.policy.others != ContainerPolicy::default();
        let named = self
            .policy
            .named
            .iter()
            .find(|(_, policy)| !has_wildcard && !policy.is_off());
        of_trigger
            .or(named.map(|(name, _)| name))
            .map_or("main", String::as_str)
    }
}

/// Returns the targets of `spec` on CPU and memory. Unless `neap_scales`, the HPA controller does.
#[must_use]
pub fn horizontal_targets(spec: &ScalingSpec, neap_scales: bool) -> Vec<Horizontal> {
    let tolerance = spec
        .behavior
        .as_ref()
        .and_then(|behavior| behavior.scale_up.tolerance);
    let targets = spec.triggers.iter().filter_map(|trigger| {
        let (name, container, target) = match &trigger.metric {
            MetricSpec::Resource {
                resource,
                container,
                target,
            } => (resource.name(), container.clone(), *target),
            // If a formula reads CPU or memory, the threshold is unknown.
            _ => (
                trigger.kind.as_str(),
                None,
                ResourceTarget::Utilization(100),
            ),
        };
        let resource = Resource::ALL.into_iter().find(|one| one.name() == name)?;
        Some(Horizontal {
            resource,
            container,
            threshold: match target {
                ResourceTarget::Utilization(percent) if neap_scales => {
                    Threshold::Utilization(percent.unsigned_abs())
                }
                ResourceTarget::Utilization(_) => Threshold::ForeignUtilization,
                ResourceTarget::AverageValue(value) => {
                    Threshold::AverageValue(amount(resource, value))
                }
            },
            tolerance: tolerance.unwrap_or(spec.settings.tolerance),
        })
    });
    targets.collect()
}

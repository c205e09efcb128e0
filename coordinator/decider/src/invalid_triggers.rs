//! Triggers that cannot be built. Each counts as a trigger that always fails, so that the others still scale the target up.

use std::sync::Arc;

use neap_api::ScaleTrigger;
use neap_api::validate::Refusal;
use neap_cluster::PodInfo;
use neap_triggers::{Activation, BuiltTrigger, ExternalKind, MetricSpec, Source, Target};
use neap_units::MilliValue;

use super::invalid_spec::InvalidSpec;
use super::trigger_specs::check_pods;

/// Returns what stands in for the trigger at `index`.
pub(super) fn stand_in(trigger: &ScaleTrigger, index: usize, error: &str) -> BuiltTrigger {
    let error = InvalidSpec::from_error(format!("spec.triggers[{index}]: {error}"));
    BuiltTrigger {
        trigger_type: "invalid",
        name: trigger.name().map(str::to_owned),
        index: u32::try_from(index).unwrap_or(u32::MAX),
        metrics: vec![MetricSpec {
            name: format!("s{index}-invalid"),
            target: Target::External {
                kind: ExternalKind::AverageValue,
                value: MilliValue::from_units(1),
            },
        }],
        activation: Activation::Reported,
        source: Source::Invalid(error.to_string().into()),
        settings: Default::default(),
        warnings: Vec::new(),
    }
}

/// Returns one error for each trigger that is invalid, or that cannot measure these pods. `None` if all work.
pub(super) fn errors(
    triggers: &[BuiltTrigger],
    pods: &[Arc<PodInfo>],
    missing_requests: &[Refusal],
) -> Option<InvalidSpec> {
    let errors = triggers.iter().enumerate().filter_map(|(index, trigger)| {
        if let Source::Invalid(error) = &trigger.source {
            return Some(error.to_string());
        }
        let field = format!("spec.triggers[{index}]");
        let refusal = missing_requests
            .iter()
            .find(|refusal| refusal.field.starts_with(&field));
        refusal
            .map(ToString::to_string)
            .or_else(|| check_pods(pods, index, trigger))
    });
    Some(InvalidSpec {
        errors: errors.collect(),
    })
    .filter(|invalid| !invalid.errors.is_empty())
}

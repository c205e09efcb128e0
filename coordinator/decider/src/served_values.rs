//! Publishes the values of a ScaledObject's triggers for `external.metrics.k8s.io`.

use neap_engine::{Evaluation, MetricSpec, TriggerOutcome, ValueTarget};
use neap_outcomes::FORMULA_METRIC;
use neap_signals::trigger_values::TriggerValue;
use neap_triggers::Source;
use neap_units::{AutoscalerKind, MilliValue};

use super::context::Context;
use super::mass_scale_down::hold_reason;
use super::readings::CollectedReadings;
use super::target::Target;

/// Publishes the values of an evaluation. An HPA would scale down on one that is too low, so each doubt is an error.
/// Only an object with a companion gets the values of its fallback, which that HPA is meant to show.
/// `is_lost` tells whether a metrics server seems to have lost its data.
pub(super) fn publish(
    target: &Target,
    readings: &CollectedReadings,
    evaluation: &Evaluation,
    mut is_lost: impl FnMut(&str) -> bool,
    context: &Context,
) {
    let Some(compiled) = target.compiled() else {
        return;
    };
    let has_formula = compiled.spec.scaling_modifiers.is_some();
    let shows_fallback =
        compiled.spec.fallback.is_some() && context.parts.cache.has_companion(&target.key);
    let (mut values, mut first_error, mut is_formula_replaced) = (Vec::new(), None, false);
    for (position, trigger) in compiled.spec.triggers.iter().enumerate() {
        let MetricSpec::External {
            target: threshold, ..
        } = trigger.metric
        else {
            continue;
        };
        let mut total = readings.complete_total(position);
        if total.is_ok()
            && let Some(Some(server)) = compiled.metrics_servers.get(position)
            && is_lost(server)
        {
            total = Err(hold_reason(server));
        }
        let explained = evaluation.explanation.triggers.get(position);
        match explained.filter(|_| shows_fallback).map(|why| &why.outcome) {
            Some(TriggerOutcome::Fallback { .. }) if has_formula => is_formula_replaced = true,
            Some(TriggerOutcome::Fallback { replicas, .. }) => {
                total = Ok(fallback_total(
                    threshold,
                    *replicas,
                    target.ready_pods().count(),
                ));
            }
            // The formula has a fallback of its own for this trigger.
            Some(TriggerOutcome::Formula { value: None }) => {}
            _ => {
                if let Err(error) = &total {
                    first_error.get_or_insert_with(|| format!("{}: {error}", trigger.metric_name));
                }
            }
        }
        let (index, _) = compiled.inputs[position];
        if !matches!(compiled.triggers[index].source, Source::Resource(_)) {
            values.push(TriggerValue {
                metric: trigger.metric_name.as_str().into(),
                total,
            });
        }
    }
    if has_formula {
        let result = evaluation
            .composite_metric
            .ok_or_else(|| "the formula has no result; see `neap explain`".to_owned());
        values.push(TriggerValue {
            metric: FORMULA_METRIC.into(),
            total: first_error
                .filter(|_| !is_formula_replaced)
                .map_or(result, Err),
        });
    }
    let served = context.parts.store.trigger_values();
    served.publish(&target.key, values);
}

/// Returns the value for which an HPA proposes `replicas`.
fn fallback_total(threshold: ValueTarget, replicas: i32, ready_pods: usize) -> MilliValue {
    let (value, pods) = match threshold {
        ValueTarget::AverageValue(value) => (value, 1),
        ValueTarget::Value(value) => (value, i64::try_from(ready_pods.max(1)).unwrap_or(i64::MAX)),
    };
    MilliValue::new(value.get().saturating_mul(replicas.into()) / pods)
}

/// Publishes why the target has no values.
pub(super) fn fail(target: &Target, reason: &str, context: &Context) {
    if is_served(target, context) {
        let served = context.parts.store.trigger_values();
        served.fail(&target.key, reason);
    }
}

pub(super) fn is_served(target: &Target, context: &Context) -> bool {
    match target.key.kind {
        AutoscalerKind::ScaledObject => context.parts.store.trigger_values().is_enabled(),
        AutoscalerKind::Hpa => false,
    }
}

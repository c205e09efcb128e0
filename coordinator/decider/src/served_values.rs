//! Publishes the values of a ScaledObject's triggers for `external.metrics.k8s.io`.

use neap_engine::{Evaluation, MetricSpec};
use neap_signals::trigger_values::{TriggerValue, TriggerValues};
use neap_triggers::Source;

use super::context::Context;
use super::readings::CollectedReadings;
use super::target::Target;

/// KEDA's name for the result of a formula.
const COMPOSITE_METRIC: &str = "composite-metric";

/// Publishes the values of an evaluation. An HPA would scale down on one that is too low, so each doubt is an error.
pub(super) fn publish(
    target: &Target,
    readings: &CollectedReadings,
    evaluation: &Evaluation,
    context: &Context,
) {
    let (Some(served), Some(compiled)) = (served(target, context), target.compiled()) else {
        return;
    };
    let (mut values, mut first_error) = (Vec::new(), None);
    for (position, trigger) in compiled.spec.triggers.iter().enumerate() {
        if !matches!(trigger.metric, MetricSpec::External { .. }) {
            continue;
        }
        let total = readings.complete_total(position);
        if let Err(error) = &total {
            first_error.get_or_insert_with(|| format!("{}: {error}", trigger.metric_name));
        }
        let (index, _) = compiled.inputs[position];
        if !matches!(compiled.triggers[index].source, Source::Resource(_)) {
            values.push(TriggerValue {
                metric: trigger.metric_name.as_str().into(),
                total,
            });
        }
    }
    if compiled.spec.scaling_modifiers.is_some() {
        let result = evaluation
            .composite_metric
            .ok_or_else(|| "the formula has no result; see `neap explain`".to_owned());
        values.push(TriggerValue {
            metric: COMPOSITE_METRIC.into(),
            total: first_error.map_or(result, Err),
        });
    }
    served.publish(&target.key, values);
}

/// Publishes why the target has no values.
pub(super) fn fail(target: &Target, reason: &str, context: &Context) {
    if let Some(served) = served(target, context) {
        served.fail(&target.key, reason);
    }
}

fn served<'a>(target: &Target, context: &'a Context) -> Option<&'a TriggerValues> {
    let values = context.parts.store.trigger_values();
    (values.is_enabled() && target.hpa.is_none()).then_some(values)
}

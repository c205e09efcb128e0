//! Computes the proposal of the formula.

use super::{Replicas, tolerances};
use crate::evaluation::{EventKind, MetricStatus};
use crate::evaluation_builder::EvaluationBuilder;
use crate::explanation::Step;
use crate::messages::{self, MetricError};
use crate::replica_calculator::{self as calculator, Calculation, Tolerances};
use crate::scaling_modifiers::CompositeMetric;
use crate::spec::{MetricSpec, ModifierMetricType, ScalingModifiers};

/// Computes the proposal of the formula, and adds its status, step and event.
pub(super) fn compute_composite(
    builder: &mut EvaluationBuilder<'_>,
    modifiers: &ScalingModifiers,
    composite: &CompositeMetric,
    replicas: Replicas,
) -> Result<Calculation, MetricError> {
    let triggers = builder.spec.triggers.iter();
    let mut variables =
        triggers.filter(|trigger| matches!(trigger.metric, MetricSpec::External { .. }));
    let is_count = composite.is_fallback || variables.all(|trigger| trigger.is_schedule());
    let tolerances = match modifiers.metric_type {
        ModifierMetricType::AverageValue if is_count => Tolerances::NONE,
        _ => tolerances(builder.spec),
    };
    let (target, pods) = (modifiers.target, builder.observation.pods);
    let computed =
        match (&composite.value, modifiers.metric_type) {
            (Err(message), _) => {
                let namespace = &builder.spec.namespace;
                Err(messages::composite_error(namespace, message))
            }
            (Ok(value), ModifierMetricType::AverageValue) => Ok(
                calculator::external_average_replicas(replicas.status, *value, target, tolerances),
            ),
            (Ok(value), ModifierMetricType::Value) => {
                calculator::value_replicas(replicas.spec, *value, target, pods, tolerances)
                    .map_err(|error| messages::composite_calculation_error(&error))
            }
        };
    let calculation = computed.as_ref().ok();
    let status = calculation.map(|calculation| match modifiers.metric_type {
        ModifierMetricType::AverageValue => MetricStatus {
            average_value: Some(calculation.usage),
            ..MetricStatus::default()
        },
        ModifierMetricType::Value => MetricStatus {
            value: Some(calculation.usage),
            ..MetricStatus::default()
        },
    });
    builder.current_metrics.push(status);
    builder.steps.push(Step::Formula {
        value: composite.value.as_ref().ok().copied(),
        target,
        replicas: calculation.map(|calculation| calculation.replicas),
        error: computed.as_ref().err().map(|error| error.message.clone()),
    });
    if let Err(error) = &computed {
        builder.add_event(EventKind::Warning, error.reason, error.message.clone());
    }
    computed
}

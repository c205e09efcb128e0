//! The metrics that a scaler defines, and their values.

use std::collections::BTreeMap;

use neap_connect::PollError;
use neap_proto::external_scaler::{GetMetricSpecResponse, GetMetricsResponse};
use neap_units::MilliValue;

use crate::connection::SOURCE_NAME;

/// Each metric costs a call in every poll.
const MAX_METRICS: usize = 16;
const MAX_NAME: usize = 253;

/// Target values by name. Sorted, because a scaler may list them in another order each time.
pub(crate) type Metrics = BTreeMap<String, MilliValue>;

/// The inputs of a formula need no target value.
pub(crate) fn metrics(
    response: GetMetricSpecResponse,
    needs_targets: bool,
) -> Result<Metrics, PollError> {
    let invalid = |reason| Err(PollError::invalid(SOURCE_NAME, reason));
    if !(1..=MAX_METRICS).contains(&response.metric_specs.len()) {
        return invalid(format!("it must define 1 to {MAX_METRICS} metrics"));
    }
    let mut metrics = Metrics::new();
    for spec in response.metric_specs {
        let target = MilliValue::from_metric_f64(number(spec.target_size_float, spec.target_size));
        let name = spec.metric_name;
        if needs_targets && target <= MilliValue::ZERO {
            return invalid("the target size of a metric must be positive".to_owned());
        }
        // Names end up in labels of metrics, and on terminals.
        if name.len() > MAX_NAME
            || name.contains(|c: char| c.is_control() || matches!(c, '"' | '\\'))
        {
            return invalid(format!(
                "the name of a metric must be plain text of at most {MAX_NAME} bytes"
            ));
        }
        metrics.insert(name, target);
    }
    Ok(metrics)
}

pub(crate) fn value(response: &GetMetricsResponse) -> Result<MilliValue, PollError> {
    let values = response.metric_values.iter();
    values
        .map(|value| number(value.metric_value_float, value.metric_value))
        .reduce(|sum, value| sum + value)
        .filter(|sum| sum.is_finite())
        .map(MilliValue::from_metric_f64)
        .ok_or_else(|| PollError::invalid(SOURCE_NAME, "it has no finite value"))
}

/// Older scalers set only the whole number.
fn number(float: f64, whole: i64) -> f64 {
    if float <= 0.0 { whole as f64 } else { float }
}

#[cfg(test)]
mod tests {
    use neap_proto::external_scaler::{MetricSpec, MetricValue};

    use super::*;

    #[test]
    fn definitions_that_would_make_the_object_invalid_are_refused() {
        let is_valid = |name: &str, target_size, count| {
            let spec = MetricSpec {
                metric_name: name.into(),
                target_size,
                target_size_float: 0.0,
            };
            metrics(
                GetMetricSpecResponse {
                    metric_specs: vec![spec; count],
                },
                true,
            )
            .is_ok()
        };
        assert!(is_valid("jobs", 1, 1));
        for (name, target, count) in [
            ("jobs", 0, 1),
            ("jobs", 1, 0),
            ("jobs", 1, 17),
            ("a\nb", 1, 1),
        ] {
            assert!(!is_valid(name, target, count), "{name} {target} {count}");
        }
    }

    #[test]
    fn a_missing_value_is_not_zero() {
        let not_a_number = MetricValue {
            metric_value_float: f64::NAN,
            ..MetricValue::default()
        };
        for metric_values in [vec![], vec![not_a_number]] {
            assert!(value(&GetMetricsResponse { metric_values }).is_err());
        }
    }
}

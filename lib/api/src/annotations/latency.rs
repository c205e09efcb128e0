//! The annotations that make up a goal for the latency.

use std::sync::Arc;
use std::time::Duration;

use kube_core::ObjectMeta;

use super::values::time_unit;
use super::{
    LATENCY_IGNORE_429, LATENCY_METRIC, LATENCY_PERCENTILE, LATENCY_UNIT, MAX_LATENCY,
    MetricSelector, Percentile,
};
use crate::NotAllowed;

/// A goal for the latency, as a ScaledObject, a route or an HPA states it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LatencyAnnotations {
    /// [`MAX_LATENCY`].
    pub max_latency: Duration,
    /// [`LATENCY_PERCENTILE`].
    pub percentile: Percentile,
    /// [`LATENCY_METRIC`].
    pub metric: Option<Arc<MetricSelector>>,
    /// [`LATENCY_UNIT`].
    pub unit: Option<Duration>,
    /// [`LATENCY_IGNORE_429`].
    pub ignores_429: bool,
}

impl LatencyAnnotations {
    /// Their keys. The others have no effect without the first.
    pub const KEYS: [&str; 5] = [
        MAX_LATENCY.key,
        LATENCY_PERCENTILE.key,
        LATENCY_METRIC.key,
        LATENCY_UNIT.key,
        LATENCY_IGNORE_429.key,
    ];

    /// Returns the goal of an object. With an invalid annotation it has none, because a default is not what was meant.
    pub fn of(metadata: &ObjectMeta) -> Option<Self> {
        Self::parse(metadata).ok().flatten()
    }

    /// Returns the goal of an object, if it has one.
    ///
    /// # Errors
    /// The first invalid annotation.
    pub fn parse(metadata: &ObjectMeta) -> Result<Option<Self>, NotAllowed> {
        let max_latency = MAX_LATENCY.checked(metadata)?;
        let percentile = LATENCY_PERCENTILE.checked(metadata)?.unwrap_or_default();
        let metric = LATENCY_METRIC.checked(metadata)?.map(Arc::new);
        let unit = LATENCY_UNIT.checked(metadata)?;
        let ignores_429 = LATENCY_IGNORE_429.checked(metadata)?.unwrap_or_default();
        Ok(max_latency.map(|max_latency| Self {
            max_latency,
            percentile,
            metric,
            unit,
            ignores_429,
        }))
    }
}

/// Returns the unit of a histogram, if its name ends in one or is well known.
pub fn histogram_unit(name: &str) -> Option<Duration> {
    let unit = match name.strip_suffix("_bucket").unwrap_or(name) {
        // Some exporters of OpenTelemetry leave the unit out of the name.
        "http_server_request_duration" => "s",
        "http_server_duration" | "rpc_server_duration" => "ms",
        name => name.rsplit('_').next()?,
    };
    time_unit(unit).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn goal_with(key: &str, value: &str) -> Result<Option<LatencyAnnotations>, NotAllowed> {
        let metadata = json!({"annotations": {MAX_LATENCY.key: "300ms", key: value}});
        LatencyAnnotations::parse(&from_value(metadata).unwrap())
    }

    #[test]
    fn the_percentile_is_99_unless_another_is_written() {
        let goal = goal_with("other", "").unwrap().unwrap();
        assert_eq!(goal.max_latency, Duration::from_millis(300));
        assert_eq!(goal.percentile.late_share(), 0.01);
        let goal = goal_with(LATENCY_PERCENTILE.key, "99.9").unwrap().unwrap();
        assert_eq!(goal.percentile.percent(), 99.9);
        assert_eq!(goal.percentile.late_share(), 0.001);
        assert_eq!(LatencyAnnotations::parse(&ObjectMeta::default()), Ok(None));
    }

    #[test]
    fn one_invalid_annotation_makes_the_goal_invalid() {
        for text in ["100", "49", "NaN", "p99", ""] {
            assert!(goal_with(LATENCY_PERCENTILE.key, text).is_err(), "{text}");
        }
        for text in ["300", "0s", "-1s", "500us", "11m"] {
            assert!(goal_with(MAX_LATENCY.key, text).is_err(), "{text}");
        }
        for text in ["", "9lives", "rate(a[1m])", &"a".repeat(201)] {
            assert!(goal_with(LATENCY_METRIC.key, text).is_err(), "{text}");
        }
        let error = goal_with(LATENCY_PERCENTILE.key, "0.99").unwrap_err();
        assert_eq!(
            error.to_string(),
            "metadata.annotations[neap.dev/latency-percentile]: \"0.99\" is not allowed: \
             it must be a number from 50 to 99.9"
        );
    }
}

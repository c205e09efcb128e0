//! How many requests one replica handles.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::errors::{Errors, duration};

/// Default of all target values.
pub(super) const DEFAULT_TARGET: i32 = 100;
/// Default of `requestRate.window`.
const DEFAULT_WINDOW: Duration = Duration::from_secs(60);
/// Default of `requestRate.granularity`.
const DEFAULT_GRANULARITY: Duration = Duration::from_secs(1);
/// Maximum number of steps in the window of a request rate. Each takes memory.
const MAX_STEPS: u128 = 3_600;

/// A measurement of requests and its target value per replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestMetric {
    /// Requests in flight, including those that wait for a pod.
    Concurrency {
        /// Requests per replica.
        target: i32,
    },
    /// Received requests per second.
    Rate {
        /// Requests per second and replica.
        target: i32,
        /// The rate is averaged over this window.
        window: Duration,
        /// The window slides in steps of this length.
        granularity: Duration,
    },
}

impl RequestMetric {
    /// Returns the target value per replica.
    pub fn target(&self) -> i32 {
        match self {
            Self::Concurrency { target } | Self::Rate { target, .. } => *target,
        }
    }
}

/// The metrics by which a workload is scaled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScalingMetric {
    /// Scale by requests in flight.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<ConcurrencyTarget>,
    /// Scale by received requests per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_rate: Option<RequestRateTarget>,
}

/// Target of requests in flight.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConcurrencyTarget {
    /// Requests in flight per replica. Defaults to 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_value: Option<i32>,
}

/// Target of a request rate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestRateTarget {
    /// Requests per second and replica. Defaults to 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_value: Option<i32>,
    /// Duration over which the rate is averaged. Defaults to 1m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// Steps in which the window slides. Defaults to 1s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub granularity: Option<String>,
}

impl ScalingMetric {
    /// Returns the metrics that are set.
    pub(super) fn metrics(&self, errors: &mut Errors) -> Vec<RequestMetric> {
        let mut metrics = Vec::new();
        if let Some(concurrency) = &self.concurrency {
            let field = "spec.scalingMetric.concurrency.targetValue";
            let target = target_value(field, concurrency.target_value, errors);
            metrics.push(RequestMetric::Concurrency { target });
        }
        if let Some(rate) = &self.request_rate {
            metrics.push(rate.metric(errors));
        }
        metrics
    }
}

impl RequestRateTarget {
    fn metric(&self, errors: &mut Errors) -> RequestMetric {
        let path = "spec.scalingMetric.requestRate";
        let mut positive = |field: &str, text: &Option<String>, default| {
            let field = format!("{path}.{field}");
            let parsed = duration(&field, text.as_deref(), errors);
            parsed.filter(|value| !value.is_zero()).unwrap_or(default)
        };
        let mut window = positive("window", &self.window, DEFAULT_WINDOW);
        let mut granularity = positive("granularity", &self.granularity, DEFAULT_GRANULARITY);
        if granularity > window || window.as_nanos() / granularity.as_nanos() > MAX_STEPS {
            errors.add(
                &format!("{path}.granularity"),
                format!("{granularity:?}"),
                format!("the window ({window:?}) must have 1 to {MAX_STEPS} steps of this length"),
            );
            (window, granularity) = (DEFAULT_WINDOW, DEFAULT_GRANULARITY);
        }
        RequestMetric::Rate {
            target: target_value(&format!("{path}.targetValue"), self.target_value, errors),
            window,
            granularity,
        }
    }
}

/// Returns a target value, 100 by default.
pub(super) fn target_value(field: &str, value: Option<i32>, errors: &mut Errors) -> i32 {
    match value {
        None => DEFAULT_TARGET,
        Some(value) if value >= 1 => value,
        Some(value) => {
            errors.add(field, value, "it must be 1 or more");
            DEFAULT_TARGET
        }
    }
}

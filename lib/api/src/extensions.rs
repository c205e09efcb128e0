//! Settings of a ScaledObject for which KEDA's schema has no fields. They are annotations.

use std::num::NonZeroU32;
use std::time::Duration;

use kube_core::ResourceExt;
use neap_units::parse_go_duration;
use serde::Deserialize;

use crate::keys::ScaleIn;
use crate::validate::{Reason, Refusal};
use crate::{ScaledObject, keys};

/// Maximum number of entries of a schedule.
const MAX_PERIODS: usize = 16;

/// The settings in Neap's annotations.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Extensions {
    /// [`keys::POLLING_INTERVAL_AT_ZERO`].
    pub polling_interval_at_zero: Option<Duration>,
    /// [`keys::RESOURCES_IN_FORMULA`].
    pub resources_in_formula: bool,
    /// [`keys::REPLICA_SCHEDULE`]. The first period that has started and not ended applies.
    pub replica_schedule: Vec<ReplicaPeriod>,
    /// [`keys::GRADUAL_SCALE_TO_ZERO`].
    pub gradual_scale_to_zero: bool,
    /// [`keys::MAX_WAIT`].
    pub max_wait: Option<Duration>,
    /// [`keys::TIME_PER_MESSAGE`].
    pub time_per_message: Option<Duration>,
    /// [`keys::SCALE_IN`].
    pub scale_in: Option<ScaleIn>,
}

/// A recurring period with its own limits.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplicaPeriod {
    /// As in a `cron` trigger.
    pub start: String,
    /// As in a `cron` trigger.
    pub end: String,
    /// As in a `cron` trigger.
    pub timezone: String,
    /// Replaces `spec.minReplicaCount`.
    pub min_replica_count: Option<i32>,
    /// Replaces `spec.maxReplicaCount`.
    pub max_replica_count: Option<i32>,
}

impl ReplicaPeriod {
    /// Returns the minimum and the maximum that replace those of the spec.
    pub fn limits(&self, min: i32, max: i32) -> (i32, i32) {
        let max = self.max_replica_count.unwrap_or(max);
        (self.min_replica_count.unwrap_or(min.min(max)), max)
    }

    /// Creates the violation for the period at `index`.
    pub fn refusal(index: usize, message: &str, value: &str, allowed: &str) -> Refusal {
        let field = format!("metadata.annotations[{}][{index}]", keys::REPLICA_SCHEDULE);
        Refusal::new(Reason::Unlabelled, message, field, value, allowed)
    }

    fn check_limits(&self, index: usize, object: &ScaledObject) -> Option<Refusal> {
        // Triggers on the target's own pods cannot activate it.
        let lowest = i32::from(!crate::validate::can_activate(&object.spec));
        let (field, value, allowed) = match self.limits(lowest, object.spec.max_replicas()) {
            (_, max @ ..1) => ("maxReplicaCount", max, "1 or more".to_owned()),
            (min, max) if !(lowest..=max).contains(&min) => {
                ("minReplicaCount", min, format!("{lowest} to {max}"))
            }
            _ => return None,
        };
        Some(Self::refusal(
            index,
            &format!("{field} of a period is invalid"),
            &value.to_string(),
            &allowed,
        ))
    }
}

impl Extensions {
    /// Reads the annotations of `object`. Invalid ones are added to `refusals`.
    pub fn read(object: &ScaledObject, refusals: &mut Vec<Refusal>) -> Self {
        let flag = |text: &str| keys::parse_bool(text).ok_or_else(|| "true or false".to_owned());
        let seconds = |text: &str| match text.parse::<NonZeroU32>() {
            Ok(seconds) => Ok(Some(Duration::from_secs(seconds.get().into()))),
            Err(_) => Err("a whole number of seconds, 1 or more".to_owned()),
        };
        // Only checked here: `is_metrics_only` has to answer for an invalid value too.
        read(object, keys::METRICS_ONLY, flag, refusals);
        let replica_schedule = read(object, keys::REPLICA_SCHEDULE, schedule, refusals);
        refusals.extend(
            replica_schedule
                .iter()
                .enumerate()
                .filter_map(|(index, period)| period.check_limits(index, object)),
        );
        Self {
            polling_interval_at_zero: read(
                object,
                keys::POLLING_INTERVAL_AT_ZERO,
                seconds,
                refusals,
            ),
            resources_in_formula: read(object, keys::RESOURCES_IN_FORMULA, flag, refusals),
            replica_schedule,
            gradual_scale_to_zero: read(object, keys::GRADUAL_SCALE_TO_ZERO, flag, refusals),
            max_wait: read(object, keys::MAX_WAIT, duration, refusals),
            time_per_message: read(object, keys::TIME_PER_MESSAGE, duration, refusals),
            scale_in: read(object, keys::SCALE_IN, scale_in, refusals),
        }
    }
}

/// Reads one annotation. The error of `parse` is what is allowed.
fn read<T: Default>(
    object: &ScaledObject,
    key: &str,
    parse: fn(&str) -> Result<T, String>,
    refusals: &mut Vec<Refusal>,
) -> T {
    let Some(text) = object.annotations().get(key) else {
        return T::default();
    };
    parse(text).unwrap_or_else(|allowed| {
        let field = format!("metadata.annotations[{key}]");
        refusals.push(Refusal::new(
            Reason::Unlabelled,
            "an annotation is invalid",
            field,
            text,
            allowed,
        ));
        T::default()
    })
}

fn duration(text: &str) -> Result<Option<Duration>, String> {
    let allowed = Duration::from_micros(1)..=Duration::from_secs(24 * 3600);
    match parse_go_duration(text) {
        Some((false, nanos)) if allowed.contains(&Duration::from_nanos(nanos)) => {
            Ok(Some(Duration::from_nanos(nanos)))
        }
        _ => Err("a duration above 0 and up to 24h, with a unit: 200ms, 10s, 5m".to_owned()),
    }
}

fn scale_in(text: &str) -> Result<Option<ScaleIn>, String> {
    let mode = ScaleIn::parse(text).map(Some);
    mode.ok_or_else(|| "least-busy or idle-only".to_owned())
}

fn schedule(text: &str) -> Result<Vec<ReplicaPeriod>, String> {
    match serde_json::from_str::<Vec<_>>(text) {
        Ok(periods) if periods.len() <= MAX_PERIODS => Ok(periods),
        Ok(_) => Err(format!("at most {MAX_PERIODS} periods")),
        Err(error) => Err(format!(
            "a JSON list of objects with start, end, timezone, minReplicaCount and maxReplicaCount ({error:.200})",
            error = error.to_string()
        )),
    }
}

//! Minimum and maximum by the clock.

use std::sync::Arc;

use neap_api::{ReplicaPeriod, keys};
use neap_engine::{MetricSpec, ScalingSpec};
use neap_triggers::cron::CronTrigger;
use neap_triggers::{Source, TriggerConfig, TriggerContext};

use super::compiled_spec::InvalidSpec;

/// Recurring periods, each with the spec that applies in it.
#[derive(Debug, Clone)]
pub(super) struct ReplicaSchedule(Vec<(Arc<CronTrigger>, Arc<ScalingSpec>)>);

impl ReplicaSchedule {
    pub(super) fn new(
        periods: &[ReplicaPeriod],
        spec: &ScalingSpec,
        context: &TriggerContext,
    ) -> Result<Self, InvalidSpec> {
        let compile = |period| Ok((times(period, context)?, Arc::new(limited(spec, period)?)));
        let periods = periods.iter().enumerate().map(|(index, period)| {
            compile(period).map_err(|error: String| {
                InvalidSpec::from_error(format!(
                    "metadata.annotations[{}][{index}]: {error}",
                    keys::REPLICA_SCHEDULE
                ))
            })
        });
        periods.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the spec of the first period that includes `wall`, and when any period starts or ends next.
    pub(super) fn read(
        &self,
        wall: jiff::Timestamp,
    ) -> (Option<Arc<ScalingSpec>>, Option<jiff::Timestamp>) {
        let readings: Vec<_> = self
            .0
            .iter()
            .map(|(times, spec)| (times.read(wall), spec))
            .collect();
        let current = readings.iter().find(|(reading, _)| reading.active);
        let changes = readings
            .iter()
            .filter_map(|(reading, _)| reading.next_change);
        (current.map(|(_, spec)| Arc::clone(spec)), changes.min())
    }

    /// Returns the specs of all periods.
    pub(super) fn specs_mut(&mut self) -> impl Iterator<Item = &mut Arc<ScalingSpec>> {
        self.0.iter_mut().map(|(_, spec)| spec)
    }
}

fn times(period: &ReplicaPeriod, context: &TriggerContext) -> Result<Arc<CronTrigger>, String> {
    let mut config = TriggerConfig::new("cron", context.clone());
    let metadata = [
        ("start", &*period.start),
        ("end", &period.end),
        ("timezone", &period.timezone),
        ("desiredReplicas", "1"),
    ];
    config.metadata = metadata
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    let trigger = neap_triggers::build(&config).map_err(|error| error.to_string())?;
    match trigger.source {
        Source::Schedule(times) => Ok(times),
        // Some errors of a cron trigger are only warnings, as in KEDA.
        _ => Err(trigger.warnings.iter().map(ToString::to_string).collect()),
    }
}

fn limited(spec: &ScalingSpec, period: &ReplicaPeriod) -> Result<ScalingSpec, String> {
    let max = period.max_replica_count.unwrap_or(spec.max_replicas);
    let min = period
        .min_replica_count
        .unwrap_or(spec.min_replicas.min(max));
    let mut triggers = spec.triggers.iter();
    let can_activate =
        triggers.any(|trigger| matches!(trigger.metric, MetricSpec::External { .. }));
    let lowest = i32::from(!can_activate);
    if max < 1 {
        return Err(format!(
            "maxReplicaCount: {max} is not allowed: it must be 1 or more"
        ));
    }
    if !(lowest..=max).contains(&min) {
        return Err(format!(
            "minReplicaCount: {min} is not allowed: it must be {lowest} to {max}"
        ));
    }
    Ok(ScalingSpec {
        min_replicas: min,
        max_replicas: max,
        idle_replicas: spec.idle_replicas.filter(|idle| *idle < min),
        ..spec.clone()
    })
}

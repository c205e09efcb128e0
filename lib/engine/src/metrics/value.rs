//! Computes the proposal of a metric that has one value for the whole workload.

use std::time::Duration;

use neap_units::MilliValue;

use super::demand::{Demand, Load, whole_pods};
use super::{Replicas, tolerances};
use crate::evaluation_builder::EvaluationBuilder;
use crate::observation::{Timing, ValueReading};
use crate::pacing::RatioBase;
use crate::pods::{ready_pods, ready_pods_at};
use crate::replica_calculator::{self as calculator, Calculation, CalculationError, Tolerances};
use crate::spec::ValueTarget;

/// Polls at a fixed interval differ from it by up to this much.
const JITTER: Duration = Duration::from_secs(1);

/// Computes an `AverageValue` target from `status.replicas`, the value and the target.
pub(super) type Average = fn(i32, MilliValue, MilliValue, Tolerances) -> Calculation;

/// Computes the proposal for `value`. Without a `measurement`, the value stands for a count that the user has asked for.
pub(super) fn calculate(
    builder: &mut EvaluationBuilder<'_>,
    (value, target): (MilliValue, ValueTarget),
    measurement: Option<ValueReading<'_>>,
    replicas: Replicas,
    average: Average,
) -> Result<(Calculation, Load), CalculationError> {
    let tolerances = tolerances(builder.spec);
    match target {
        ValueTarget::AverageValue(target) => {
            let tolerances = measurement.map_or(Tolerances::NONE, |_| tolerances);
            let load = Load::of(value.get() as f64 / target.get() as f64);
            Ok((average(replicas.status, value, target, tolerances), load))
        }
        ValueTarget::Value(target) => {
            let pods = builder.observation.pods;
            let mut calculation =
                calculator::value_replicas(replicas.spec, value, target, pods, tolerances)?;
            let is_paced = replicas.spec > 0 && !builder.spec.settings.sync_period.is_zero();
            let Some(reading) = measurement.filter(|_| is_paced) else {
                return Ok((calculation, Load::of(calculation.replicas.into())));
            };
            let load = apply_ratio(builder, calculation.ratio, &reading);
            if !calculation.within_tolerance {
                calculation.replicas = whole_pods(load);
            }
            Ok((calculation, Load::of(load.min(calculation.replicas.into()))))
        }
    }
}

/// Multiplies the pods on which a reading was taken, once per sync period. With the pods that are ready now, each change
/// of them would apply the same ratio again.
fn apply_ratio(builder: &mut EvaluationBuilder<'_>, ratio: f64, reading: &ValueReading<'_>) -> f64 {
    let (pods, counts, now) = (builder.observation.pods, builder.counts(), builder.now);
    let is_for_sync = builder.is_sync_due() || reading.timing.lasts_beyond(builder.next_sync());
    let period = builder.spec.settings.sync_period;
    let base = &mut builder.state.pacing.ratio_base;
    base.take_if(|base| is_for_sync && reading.at > base.at && now + JITTER >= base.at + period);
    let measured = ready_pods_at(pods, reading.at);
    let most = if counts.is_ahead() {
        counts.hpa
    } else {
        i32::MAX
    };
    let base = base.get_or_insert_with(|| RatioBase {
        pods: measured.min(most.into()),
        at: now,
    });
    let (base, ready) = (base.pods as f64, ready_pods(pods).unwrap_or(0) as f64);
    // Pods that have come or gone since are a part of the change, and never reverse it.
    if ratio > 1.0 {
        (ratio * base.min(measured as f64)).max(ready)
    } else {
        (ratio * base.max(ready)).min(ready)
    }
}

/// Counts the pods that `reading` lacks as at the target, if the proposal is to scale down.
pub(super) fn add_unread_pods(
    builder: &mut EvaluationBuilder<'_>,
    reading: &ValueReading<'_>,
    proposal: &mut i32,
    load: &mut Load,
) {
    if reading.unread_share <= 0.0 {
        return;
    }
    builder.unread_share = builder.unread_share.max(reading.unread_share);
    let counts = builder.counts();
    // An error in the last bit must not be rounded up to a pod.
    let unread = reading.unread_share * f64::from(counts.replicas) - 1e-9;
    load.most += unread;
    let with_unread = proposal.saturating_add(whole_pods(unread));
    let is_tolerated = load.most >= f64::from(counts.hpa) * (1.0 - tolerances(builder.spec).down);
    let fewest = if is_tolerated {
        counts.hpa
    } else {
        with_unread.min(counts.hpa)
    };
    *proposal = fewest.max(*proposal);
}

/// Returns the demand of a proposal. `timing` is `None` if that is not based on a measurement.
pub(super) fn demand(
    builder: &mut EvaluationBuilder<'_>,
    replicas: i32,
    load: Load,
    timing: Option<Timing>,
) -> Demand {
    match timing {
        None => Demand::Exact(replicas),
        Some(Timing::Urgent) => {
            // The first step from zero follows the first request of a burst. The default limit would keep the others
            // waiting for 15 s per step.
            if builder.spec.behavior.is_none() {
                builder.lift_limit_to(replicas);
            }
            Demand::Exact(replicas)
        }
        Some(timing) => Demand::Measured {
            replicas,
            load,
            timing,
        },
    }
}

//! Reads from a decision what a goal for the latency has to know about the pods.

use std::time::Duration;

use crate::explanation::{Direction, Explanation, MetricValue, Step, TriggerOutcome};
use crate::latency::Pods;
use crate::latency_targets::{Targets, highest_factor, number, proposals};
use crate::metrics::ceiling::may_count_waiting;
use crate::metrics::tolerances;
use crate::observation::Observation;
use crate::spec::ScalingSpec;

/// Returns `None` if the decision did not follow from a measured load. `written_count` is the count without the goal.
pub(crate) fn pods_of(
    spec: &ScalingSpec,
    targets: &Targets,
    observation: &Observation<'_>,
    why: &Explanation,
    written_count: f64,
) -> Option<Pods> {
    let (mut floor, mut loads) = (spec.hpa_min(), Vec::new());
    for (index, trigger) in why.triggers.iter().enumerate() {
        if trigger.diagnosis.is_some()
            || trigger.outcome == (TriggerOutcome::Formula { value: None })
        {
            if spec.scaling_modifiers.is_some() || targets.written(Some(index)).is_some() {
                return None;
            }
            // The failure of a trigger that is not steered only prevents scaling down.
            floor = floor.max(why.current);
        }
    }
    let ready = f64::from(observation.latency?.workers.ready);
    for (trigger, replicas) in proposals(why) {
        match targets.written(trigger) {
            Some(written) => {
                let total = total(why, trigger, written, ready, observation.status_replicas)?;
                loads.push((total / number(written), trigger, written));
            }
            None => floor = floor.max(replicas),
        }
    }
    let (load, trigger, written) = loads.into_iter().max_by(|a, b| a.0.total_cmp(&b.0))?;
    let counted = trigger.and_then(|index| match &why.triggers[index].outcome {
        TriggerOutcome::Proposed(proposal) => proposal.pods,
        _ => None,
    });
    // The HPA leaves out pods that have just become ready.
    let counted_load = counted.map_or(load, |pods| load * f64::from(pods.ready) / ready);
    let holds_back = |step: &Step| match step {
        Step::Limited { direction, .. }
        | Step::Stabilized { direction, .. }
        | Step::DirectionPaused { direction, .. } => *direction == Direction::Up,
        _ => false,
    };
    (ready > 0.0).then(|| Pods {
        replicas: why.current.into(),
        ready,
        hpa_count: why.hpa_count.map_or(why.current, |count| count.replicas),
        load: load.max(0.0),
        written_recommendation: recommend(spec, written_count, counted_load, floor),
        written_window: written_window(spec).unwrap_or(spec.settings.downscale_stabilization),
        highest_factor: highest_factor(written),
        utilization: matches!(written, MetricValue::Utilization(_))
            .then(|| number(written) / 100.0),
        may_count_waiting: may_count_waiting(spec, trigger),
        floor: floor.into(),
        is_limited: why.current >= spec.max_replicas || why.steps.iter().any(holds_back),
    })
}

/// Returns the window for scaling down in the manifest.
pub(crate) fn written_window(spec: &ScalingSpec) -> Option<Duration> {
    spec.behavior.as_ref()?.scale_down.stabilization_window
}

/// Returns what the written targets would recommend at `count` replicas.
fn recommend(spec: &ScalingSpec, count: f64, load: f64, floor: i32) -> i32 {
    let is_tolerated = tolerances(spec).contain(load / count);
    let mut wanted = if is_tolerated { count } else { load.ceil() };
    if spec.pause.scale_in {
        wanted = wanted.max(count);
    }
    if spec.pause.scale_out {
        wanted = wanted.min(count);
    }
    (wanted as i32).max(floor).min(spec.max_replicas)
}

/// Returns the value of a trigger or of the formula, summed over the pods.
fn total(
    why: &Explanation,
    trigger: Option<usize>,
    target: MetricValue,
    ready: f64,
    existing: i32,
) -> Option<f64> {
    let is_average = matches!(target, MetricValue::Average(_));
    let Some(index) = trigger else {
        let value = why.steps.iter().find_map(|step| match step {
            Step::Formula { value, .. } => *value,
            _ => None,
        })?;
        return Some(value.get() as f64 * if is_average { 1.0 } else { ready });
    };
    let TriggerOutcome::Proposed(proposal) = &why.triggers[index].outcome else {
        return None;
    };
    let is_shared_out = is_average && proposal.pods.is_none();
    Some(
        number(proposal.value)
            * if is_shared_out {
                existing.max(1).into()
            } else {
                ready
            },
    )
}

//! Applies the ceiling of a goal for the latency to the proposals that it steers.

use super::{Load, has_own_proposal};
use crate::evaluation_builder::EvaluationBuilder;
use crate::latency::LatencyGoal;
use crate::observation::Timing;
use crate::spec::{MetricSpec, ScalingSpec};

/// Whether the goal steers the target of a trigger, or with `None` that of the formula.
pub(crate) fn is_steered(spec: &ScalingSpec, goal: &LatencyGoal, trigger: Option<usize>) -> bool {
    let is_load = |index| goal.triggers.contains(&index);
    let proposes = |index: usize| has_own_proposal(spec, &spec.triggers[index]);
    match trigger {
        Some(index) => is_load(index) && proposes(index),
        None => (0..spec.triggers.len()).all(|index| is_load(index) || proposes(index)),
    }
}

/// Whether a trigger, or with `None` the formula, may rise with requests that only wait. Waiting takes no CPU.
pub(crate) fn may_count_waiting(spec: &ScalingSpec, trigger: Option<usize>) -> bool {
    trigger.is_none_or(|index| !matches!(spec.triggers[index].metric, MetricSpec::Resource { .. }))
}

/// Whether the ceiling applies to a trigger or to the formula.
pub(crate) fn covers(spec: &ScalingSpec, goal: &LatencyGoal, trigger: Option<usize>) -> bool {
    is_steered(spec, goal, trigger) && may_count_waiting(spec, trigger)
}

/// Limits the proposal of a trigger or of the formula. Fallbacks and requests that are held are exempt.
pub(crate) fn apply_ceiling(
    builder: &EvaluationBuilder<'_>,
    trigger: Option<usize>,
    timing: Option<Timing>,
    proposal: &mut i32,
    load: &mut Load,
) {
    let spec = builder.spec;
    if let (Some(goal), Some(learnt)) = (&spec.latency_goal, &builder.state.latency)
        && let Some(most) = learnt.ceiling.pods()
        && timing.is_some_and(|timing| timing != Timing::Urgent)
        && covers(spec, goal, trigger)
    {
        // Only the brake's verdict removes pods, and only if all of them have been read.
        let may_remove = learnt.brake.is_on() && load.most <= load.least;
        let most = if may_remove {
            most
        } else {
            most.max(builder.counts().hpa)
        };
        *proposal = most.min(*proposal);
        load.limit = load.limit.min(most);
        for pods in [
            &mut load.least,
            &mut load.most,
            &mut load.latest,
            &mut load.of_all,
        ] {
            *pods = pods.min(most.into());
        }
    }
}

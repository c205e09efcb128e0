//! KEDA's part of a decision: scaling to and from zero or the idle count.
//!
//! Tools match the messages, so their first words are quoted from KEDA (Copyright The KEDA Authors, Apache-2.0).

use std::borrow::Cow;
use std::cmp::Ordering;
use std::time::Duration;

use neap_units::MilliValue;

use crate::draft::builder::EvaluationBuilder;
use crate::draft::evaluation::{Event, EventKind};
use crate::draft::facts::Inactivity;
use crate::draft::{Decision, Rules};
use crate::explanation::condition::{ConditionStatus, ConditionType};
use crate::explanation::{Bound, Direction, NextCause, Step, reason};
use crate::goals::queue::{QueueActivity, QueueEstimate};
use crate::hpa;
use crate::hpa::metrics::TriggerInputs;
use crate::hpa::normalize::{self, Moving};
use crate::hpa::rate_limits;
use crate::inputs::observation::{Observation, total};
use crate::inputs::trigger_input::TriggerInput;
use crate::keda::cooldown;
use crate::pace::reversal::Reversal;
use crate::spec::behavior::is_disabled;
use crate::spec::{FirstStep, MetricSpec, ScalingSpec};
use crate::state::pacing::Counts;

/// Whether a target is active, and the health of its triggers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Activity {
    /// At least one trigger is active, or the `force-activation` annotation is set.
    pub(crate) active: bool,
    /// The formula or at least one trigger has no value, and no fallback applies to it yet.
    pub(crate) failed: bool,
    /// A fallback replaces at least one trigger.
    pub(crate) fallback: bool,
}

/// Returns for each trigger whether it is active. `None` for triggers that cannot activate.
pub(crate) fn active_triggers(
    spec: &ScalingSpec,
    inputs: &[TriggerInput<'_>],
) -> Vec<Option<bool>> {
    let triggers = spec.triggers.iter().zip(inputs);
    triggers
        .map(|(trigger, input)| match (&trigger.metric, input) {
            (MetricSpec::External { activation, .. }, TriggerInput::Value(reading)) => {
                let exceeds = || total(reading.values) > *activation;
                Some(reading.active.unwrap_or_else(exceeds))
            }
            // As in KEDA, a trigger with a fallback is active, even if the fallback has 0 replicas.
            (MetricSpec::External { .. }, TriggerInput::Fallback { .. }) => Some(true),
            (MetricSpec::External { .. }, _) => Some(false),
            _ => None,
        })
        .collect()
}

/// Keeps the triggers of queues with a goal active while messages arrive. With enough pods, no reading sees one wait.
pub(crate) fn keep_flowing_queues_active(
    active: &mut [Option<bool>],
    inputs: &[TriggerInput<'_>],
    observation: &Observation<'_>,
    spec: &ScalingSpec,
) {
    // A job keeps an active target active, even if its pods are unknown. It does not activate an idle one.
    let is_up = !spec.is_idle_at(observation.spec_replicas);
    let flowing = |queue: &&QueueEstimate| match queue.activity {
        QueueActivity::Arrivals => queue.ready > 0,
        QueueActivity::AtWork => is_up,
        QueueActivity::Idle | QueueActivity::Unknown => false,
    };
    for queue in observation.queues.iter().filter(flowing) {
        if let Some(TriggerInput::Value(_)) = inputs.get(queue.trigger) {
            active[queue.trigger] = Some(true);
        }
    }
}

/// Keeps the same triggers active until one replica is left. Several busy pods can keep a queue empty.
pub(crate) fn keep_workers_active(
    active: &mut [Option<bool>],
    inputs: &[TriggerInput<'_>],
    builder: &EvaluationBuilder<'_>,
) {
    let (spec, needs) = (builder.spec, &builder.queue_needs);
    let last = spec.hpa_min();
    if spec.inactive_replicas() >= last || builder.observation.spec_replicas <= last {
        return;
    }
    // Another trigger, or the behavior, may never let the replicas fall to one.
    let can_fall = needs.len() == spec.triggers.len() && !is_disabled(spec, Direction::Down);
    for need in needs {
        if (can_fall || need.replicas > Some(last))
            && let Some(TriggerInput::Value(_)) = inputs.get(need.trigger)
        {
            active[need.trigger] = Some(true);
        }
    }
}

/// Combines the triggers. The target is active if any trigger is. With a formula (`scalingModifiers`), it is
/// active if the result exceeds the activation target and no trigger has failed. A target is always active if
/// none of its triggers can activate, as with cpu and memory only.
pub(crate) fn activity(spec: &ScalingSpec, inputs: &TriggerInputs<'_, '_>) -> Activity {
    let triggers = inputs.triggers;
    let failed = triggers
        .iter()
        .any(|input| matches!(input, TriggerInput::Failed { .. }))
        || formula_error(inputs).is_some();
    let fallback = triggers
        .iter()
        .any(|input| matches!(input, TriggerInput::Fallback { .. }));
    let by_triggers = match (&spec.scaling_modifiers, inputs.composite) {
        (Some(modifiers), Some(composite)) => {
            let value = composite.value.as_ref().ok();
            let exceeds = |value: &MilliValue| *value > modifiers.activation_target;
            !failed && value.is_some_and(exceeds)
        }
        _ => inputs.active.contains(&Some(true)),
    };
    let is_always_active = inputs.active.iter().all(Option::is_none) && !spec.needs_active_trigger;
    Activity {
        active: by_triggers || is_always_active || spec.force_activation,
        failed,
        fallback,
    }
}

/// Returns why the formula has no result, unless a failed trigger is the reason.
fn formula_error<'s>(inputs: &TriggerInputs<'s, '_>) -> Option<&'s String> {
    let mut triggers = inputs.triggers.iter();
    let error = inputs.composite?.value.as_ref().err();
    error.filter(|_| !triggers.any(|input| matches!(input, TriggerInput::Failed { .. })))
}

/// Decides whether to scale to or from zero or the idle count. `None` if the HPA's rules decide instead. Sets
/// the conditions Ready, Active and Fallback in any case.
pub(crate) fn decide(
    builder: &mut EvaluationBuilder<'_>,
    inputs: &TriggerInputs<'_, '_>,
    activity: Activity,
) -> Option<Decision> {
    set_fallback_condition(builder, inputs, activity);
    set_active_condition(builder, activity);
    if activity.active {
        decide_active(builder, inputs, activity)
    } else {
        decide_inactive(builder, inputs, activity)
    }
}

fn set_fallback_condition(
    builder: &mut EvaluationBuilder<'_>,
    inputs: &TriggerInputs<'_, '_>,
    activity: Activity,
) {
    let (status, reason, message) = if activity.fallback {
        (
            ConditionStatus::True,
            reason::FALLBACK_EXISTS,
            "At least one trigger is falling back on this scaled object",
        )
    } else {
        (
            ConditionStatus::False,
            reason::NO_FALLBACK_FOUND,
            "No fallbacks are active on this scaled object",
        )
    };
    // With a fallback, the object stays ready, as in KEDA. So no other condition has the error.
    let mut triggers = builder.spec.triggers.iter().zip(inputs.triggers);
    let with_error = builder.spec.fallback.and_then(|_| {
        triggers.find_map(|(trigger, input)| {
            let failure = input
                .failure()
                .filter(|failure| failure.counts_for_fallback)?;
            Some(format!(
                "{message}; {} fails: {}",
                trigger.metric_name, failure.message
            ))
        })
    });
    builder.set_condition(
        ConditionType::Fallback,
        status,
        reason,
        with_error.map_or(Cow::Borrowed(message), Cow::Owned),
    );
}

fn set_active_condition(builder: &mut EvaluationBuilder<'_>, activity: Activity) {
    if !activity.active {
        builder.set_condition(
            ConditionType::Active,
            ConditionStatus::False,
            reason::SCALER_NOT_ACTIVE,
            "Scaling is not performed because triggers are not active",
        );
        return;
    }
    let message = if builder.spec.force_activation {
        "Scaling is performed because activation is being forced by annotation"
    } else {
        "Scaling is performed because triggers are active"
    };
    builder.set_condition(
        ConditionType::Active,
        ConditionStatus::True,
        reason::SCALER_ACTIVE,
        message,
    );
}

fn set_ready(builder: &mut EvaluationBuilder<'_>) {
    builder.set_condition(
        ConditionType::Ready,
        ConditionStatus::True,
        reason::SCALED_OBJECT_READY,
        "ScaledObject is defined correctly and is ready for scaling",
    );
}

/// Reports the first trigger that failed, or the formula. If neither has failed, some triggers have not been read yet.
fn set_not_ready(
    builder: &mut EvaluationBuilder<'_>,
    inputs: &TriggerInputs<'_, '_>,
    status: ConditionStatus,
    reason: &'static str,
    message: &'static str,
) {
    let mut triggers = builder.spec.triggers.iter().zip(inputs.triggers);
    // At zero replicas, no other condition has the error.
    let of_trigger = triggers.find_map(|(trigger, input)| match input {
        TriggerInput::Failed { failure, .. } if failure.counts_for_fallback => Some(format!(
            "{message}: {}: {}",
            trigger.metric_name, failure.message
        )),
        _ => None,
    });
    let of_formula = || formula_error(inputs).map(|error| format!("{message}: formula: {error}"));
    if let Some(message) = of_trigger.or_else(of_formula) {
        builder.set_condition(ConditionType::Ready, status, reason, message);
    } else {
        builder.set_condition(
            ConditionType::Ready,
            ConditionStatus::Unknown,
            reason::TRIGGERS_NOT_READ,
            "Some triggers defined in ScaledObject have not been read yet",
        );
    }
}

fn decide_active(
    builder: &mut EvaluationBuilder<'_>,
    inputs: &TriggerInputs<'_, '_>,
    activity: Activity,
) -> Option<Decision> {
    let spec = builder.spec;
    let current = builder.observation.spec_replicas;
    let is_idle = spec.idle_replicas.is_some() && current < spec.min_replicas;
    if current == 0 || is_idle {
        // As in KEDA, also if another trigger failed.
        set_ready(builder);
        if spec.pause.scale_out {
            if current < spec.inactive_replicas() {
                return Some(raise_to_lowest(builder, inputs, activity));
            }
            builder
                .steps
                .push(Step::paused(Direction::Up, spec.min_replicas.max(1)));
            return Some(keep_current(builder, inputs));
        }
        return Some(activate(builder, inputs));
    }
    // Unlike in KEDA, also while another trigger fails. Its failure would otherwise use up the cooldown.
    builder.state.set_last_active(builder.now);
    if activity.failed {
        set_not_ready(
            builder,
            inputs,
            ConditionStatus::Unknown,
            reason::PARTIAL_TRIGGER_ERROR,
            "Some triggers defined in ScaledObject are not working correctly",
        );
    } else {
        set_ready(builder);
    }
    None
}

/// Scales up from zero or the idle count: to at least max(min, 1), and in the same write further towards
/// the recommendation, as far as `first_step` allows.
fn activate(builder: &mut EvaluationBuilder<'_>, inputs: &TriggerInputs<'_, '_>) -> Decision {
    let spec = builder.spec;
    let current = builder.observation.spec_replicas;
    let min_active = spec.min_replicas.max(1).min(spec.max_replicas);
    builder.steps.push(Step::Activated {
        from: current,
        to: min_active,
        forced: spec.force_activation,
    });
    normalize::record_initial(builder, min_active);
    builder.state.last_sync = Some(builder.now);
    builder.state.pacing.resumed_at = Some(builder.now);
    let proposal = hpa::combined_proposal(builder, inputs);
    let desired = match proposal.map(|proposal| proposal.replicas) {
        Some(recommendation) if recommendation > min_active => {
            let allowed = match spec.first_step {
                FirstStep::Value => recommendation.min(spec.max_replicas),
                FirstStep::Behavior => {
                    let counts = Counts::at(min_active);
                    let limits =
                        normalize::normalize(builder, Moving::Replicas, counts, recommendation);
                    limits.report(builder);
                    limits.replicas()
                }
            };
            normalize::record(builder, recommendation);
            allowed.max(min_active)
        }
        _ => min_active,
    };
    builder.set_hpa_count(desired, desired);
    builder.state.set_last_active(builder.now);
    let cause = if spec.force_activation {
        "caused by forced activation annotation".to_owned()
    } else {
        format!("triggered by {}", active_metrics(spec, inputs))
    };
    let event = Event {
        kind: EventKind::Normal,
        reason: "KEDAScaleTargetActivated".into(),
        message: format!(
            "Scaled {} {}/{} from {current} to {desired}, {cause}",
            spec.target_kind, spec.namespace, spec.target_name
        ),
    };
    Decision {
        desired,
        hpa_desired: Some(desired),
        rules: Rules::Activation {
            event: Some(event),
            hpa_from: min_active,
        },
    }
}

/// Returns the names of the active metrics, separated by semicolons as in KEDA's event.
fn active_metrics(spec: &ScalingSpec, inputs: &TriggerInputs<'_, '_>) -> String {
    if spec.scaling_modifiers.is_some() {
        return crate::hpa::messages::COMPOSITE_NAME.to_owned();
    }
    let triggers = spec.triggers.iter().zip(inputs.active);
    let active = triggers.filter(|(_, active)| **active == Some(true));
    active
        .map(|(trigger, _)| trigger.metric_name.as_str())
        .collect::<Vec<_>>()
        .join(";")
}

fn decide_inactive(
    builder: &mut EvaluationBuilder<'_>,
    inputs: &TriggerInputs<'_, '_>,
    activity: Activity,
) -> Option<Decision> {
    let spec = builder.spec;
    let current = builder.observation.spec_replicas;
    if activity.failed && spec.fallback.is_none() {
        set_not_ready(
            builder,
            inputs,
            ConditionStatus::False,
            reason::TRIGGER_ERROR,
            "Triggers defined in ScaledObject are not working correctly",
        );
    } else {
        set_ready(builder);
    }
    // Failing triggers neither keep a target below this count nor activate it.
    match current.cmp(&spec.inactive_replicas()) {
        Ordering::Less => return Some(raise_to_lowest(builder, inputs, activity)),
        Ordering::Equal if current < spec.hpa_min() => return Some(stay_inactive(builder, inputs)),
        Ordering::Equal | Ordering::Greater => {}
    }
    // With a fallback of 0 replicas, KEDA ignores failures and scales to zero. A trigger that was not polled
    // yet has not failed: it may be active.
    let ignores_failures = spec.fallback.is_some_and(|fallback| fallback.replicas == 0)
        && !has_unpolled_trigger(inputs);
    let is_unobserved = has_unread_pods(inputs) || has_unknown_arrivals(builder, inputs);
    if (activity.failed && !ignores_failures) || is_unobserved {
        builder.facts.inactivity = Some(Inactivity::Unconfirmed);
        return None;
    }
    builder.facts.inactivity = Some(Inactivity::Observed);
    // The maximum comes first and in a step of its own, because much can delay a deactivation.
    if spec.inactive_replicas() < spec.hpa_min() && current <= spec.max_replicas {
        return deactivate(builder, inputs);
    }
    None
}

/// Raises a target to its idle count or minimum. Neither failing triggers nor a paused scale-out prevent this.
fn raise_to_lowest(
    builder: &mut EvaluationBuilder<'_>,
    inputs: &TriggerInputs<'_, '_>,
    activity: Activity,
) -> Decision {
    let to = builder.spec.inactive_replicas();
    hpa::list_triggers(builder, inputs);
    builder.facts.is_prescribed = true;
    builder.steps.push(if activity.active {
        Step::OutOfBounds {
            bound: to,
            side: Bound::Min,
        }
    } else {
        Step::RaisedToMin {
            from: builder.observation.spec_replicas,
            to,
        }
    });
    Decision {
        desired: to,
        hpa_desired: Some(to),
        rules: Rules::Activation {
            event: None,
            hpa_from: to,
        },
    }
}

fn has_unread_pods(inputs: &TriggerInputs<'_, '_>) -> bool {
    let mut triggers = inputs.triggers.iter();
    triggers
        .any(|input| matches!(input, TriggerInput::Value(reading) if reading.unread_share > 0.0))
}

fn has_unknown_arrivals(builder: &EvaluationBuilder<'_>, inputs: &TriggerInputs<'_, '_>) -> bool {
    builder.observation.queues.iter().any(|queue| {
        let input = inputs.triggers.get(queue.trigger);
        queue.activity == QueueActivity::Unknown && matches!(input, Some(TriggerInput::Value(_)))
    })
}

fn has_unpolled_trigger(inputs: &TriggerInputs<'_, '_>) -> bool {
    inputs.triggers.iter().any(|input| {
        matches!(input, TriggerInput::Failed { failure, .. } if !failure.counts_for_fallback)
    })
}

/// Keeps an inactive target at zero or the idle count.
fn stay_inactive(builder: &mut EvaluationBuilder<'_>, inputs: &TriggerInputs<'_, '_>) -> Decision {
    builder.steps.push(Step::Inactive);
    keep_current(builder, inputs)
}

/// Keeps the target at zero or the idle count, where the HPA's rules do not apply.
fn keep_current(builder: &mut EvaluationBuilder<'_>, inputs: &TriggerInputs<'_, '_>) -> Decision {
    let current = builder.observation.spec_replicas;
    builder.set_condition(
        ConditionType::AbleToScale,
        ConditionStatus::True,
        reason::SUCCEEDED_GET_SCALE,
        "the HPA controller was able to get the target's current scale",
    );
    hpa::report_scaling_disabled(builder, inputs);
    Decision {
        desired: current,
        hpa_desired: Some(current),
        rules: Rules::Hpa {
            reason: String::new(),
        },
    }
}

/// Scales down to the idle count, min or zero in one step once the cooldown has ended. As in KEDA, the
/// scaling behavior does not apply by default. `None` if the target cannot be deactivated yet.
fn deactivate(
    builder: &mut EvaluationBuilder<'_>,
    inputs: &TriggerInputs<'_, '_>,
) -> Option<Decision> {
    let spec = builder.spec;
    let current = builder.observation.spec_replicas;
    let to = spec.inactive_replicas();
    let cooldown_end = cooldown::observe_inactivity(spec, &mut builder.state, builder.now);
    let initial = builder.state.last_active.is_none();
    if spec.pause.scale_in {
        builder.steps.push(Step::paused(Direction::Down, to));
        return None;
    }
    if builder.now <= cooldown_end {
        builder.set_condition(
            ConditionType::Active,
            ConditionStatus::False,
            reason::SCALER_COOLDOWN,
            "Scaler cooling down because triggers are not active",
        );
        // The cooldown includes its last millisecond.
        let until = cooldown_end + Duration::from_millis(1);
        builder.facts.awaits_scale_down = true;
        builder.steps.push(Step::CoolingDown { until, initial });
        builder.add_deadline(until, NextCause::Cooldown);
        return None;
    }
    if let Some(reversal) = Reversal::of(builder, to) {
        reversal.report(builder);
        return None;
    }
    hpa::list_triggers(builder, inputs);
    if let Some(step) = gradual_step(builder, to) {
        return Some(step);
    }
    builder.steps.push(Step::Deactivated {
        from: current,
        to,
        initial,
    });
    let event = Event {
        kind: EventKind::Normal,
        reason: "KEDAScaleTargetDeactivated".into(),
        message: format!(
            "Deactivated {} {}/{} from {current} to {to}",
            spec.target_kind, spec.namespace, spec.target_name
        ),
    };
    Some(Decision {
        desired: to,
        hpa_desired: Some(to),
        rules: Rules::Activation {
            event: Some(event),
            hpa_from: to,
        },
    })
}

/// Returns the next step towards `to`, if the deactivation is gradual and the policies do not allow all of it yet.
fn gradual_step(builder: &mut EvaluationBuilder<'_>, to: i32) -> Option<Decision> {
    let (spec, now) = (builder.spec, builder.now);
    let behavior = spec
        .behavior
        .as_ref()
        .filter(|_| spec.settings.gradual_deactivation)?;
    let current = builder.observation.spec_replicas;
    let events = builder.state.events();
    let allowed = rate_limits::limit(Direction::Down, &behavior.scale_down, current, events, now);
    // There are no steps between the minimum and the idle count.
    if allowed < spec.hpa_min() {
        return None;
    }
    let limited =
        normalize::limit_by_policies(builder, behavior, Moving::Replicas, Counts::at(current), to);
    limited.report(builder);
    let desired = limited.to;
    builder.add_deadline(now + spec.settings.sync_period, NextCause::Cooldown);
    Some(Decision {
        desired,
        hpa_desired: Some(desired),
        rules: Rules::Hpa {
            reason: "Triggers are not active".to_owned(),
        },
    })
}

#[cfg(test)]
mod tests {
    use neap_units::Timestamp;

    use super::*;
    use crate::inputs::observation::{Observation, Reading, ValueReading};
    use crate::spec::{Pause, TriggerSpec, ValueTarget};
    use crate::state::DecisionState;

    #[test]
    fn a_job_keeps_a_target_active_whose_pods_are_not_seen() {
        let inputs = [TriggerInput::Value(ValueReading::new(
            &[MilliValue::ZERO],
            Timestamp::from_millis(0),
        ))];
        let observation = Observation {
            spec_replicas: 2,
            status_replicas: 2,
            ready_replicas: None,
            pods: &[],
            selector_error: None,
            readings: &[],
            queues: &[QueueEstimate {
                activity: QueueActivity::AtWork,
                ..QueueEstimate::default()
            }],
            latency: None,
        };
        let mut active = [Some(false)];
        keep_flowing_queues_active(&mut active, &inputs, &observation, &ScalingSpec::default());
        assert_eq!(active, [Some(true)]);
    }

    #[test]
    fn a_paused_activation_is_not_explained_as_inactivity() {
        let spec = ScalingSpec {
            triggers: vec![TriggerSpec {
                metric_name: "s0-queue".to_owned(),
                name: None,
                kind: "mysql".to_owned(),
                metric: MetricSpec::External {
                    selector: None,
                    target: ValueTarget::AverageValue(MilliValue::from_units(5)),
                    activation: MilliValue::ZERO,
                },
            }],
            pause: Pause {
                scale_out: true,
                ..Pause::default()
            },
            ..ScalingSpec::default()
        };
        let now = Timestamp::from_millis(0);
        let steps = |value| {
            let values = [value];
            let reading = Reading::Values(ValueReading::new(&values, now));
            let observation = Observation {
                spec_replicas: 0,
                status_replicas: 0,
                ready_replicas: None,
                pods: &[],
                selector_error: None,
                readings: &[reading],
                queues: &[],
                latency: None,
            };
            let state = DecisionState::default();
            crate::evaluate(&spec, &state, &observation, now)
                .explanation
                .steps
        };
        let paused = Step::paused(Direction::Up, 1);
        assert_eq!(steps(MilliValue::from_units(5)), [paused]);
        assert_eq!(steps(MilliValue::ZERO), [Step::Inactive]);
    }
}

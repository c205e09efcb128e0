//! What a ScaledObject asks of its groups, and what they require of it.

use std::borrow::Cow;
use std::time::Duration;

use neap_cluster::{GroupDemand, GroupOrder, RequiredAction};
use neap_engine::{
    Bound, ConditionStatus, ConditionType, Direction, Draft, Event, EventKind, Hold, HoldCause,
    Observation, QueueActivity, Reading, ScalingSpec, Step,
};

/// Returns whether the target sleeps, so that a fallback would start it beside stopped members.
pub(super) fn suspends_fallback(order: &GroupOrder, current: i32) -> bool {
    order.required_action <= RequiredAction::Stop
        || (order.required_action == RequiredAction::Stay && current == 0)
}

/// Returns the demand that follows from the target's own evaluation.
pub(super) fn demand(
    spec: &ScalingSpec,
    observation: &Observation<'_>,
    draft: &mut Draft,
) -> GroupDemand {
    let can_reach_zero = spec.inactive_replicas() == 0 && !spec.pause.scale_in;
    let cools_down = !can_reach_zero && draft.run_cooldown(spec);
    let facts = &draft.facts;
    // With only cpu and memory, a target always counts as active.
    let can_activate = facts.active.iter().any(Option::is_some);
    let is_active = draft.conditions.iter().any(|condition| {
        condition.kind == ConditionType::Active && condition.status == ConditionStatus::True
    });
    if draft.desired() == 0 {
        GroupDemand::Idle
    } else if spec.pause.is_full() || !can_activate {
        GroupDemand::Fixed
    } else if is_active && (spec.force_activation || is_measured(spec, observation, draft)) {
        GroupDemand::Active
    } else if can_reach_zero || cools_down || !facts.failures.is_empty() {
        GroupDemand::Lingering
    } else {
        GroupDemand::Fixed
    }
}

/// Returns whether a value shows the activity. The engine also takes a fallback for active, and a queue whose pods may be at work.
fn is_measured(spec: &ScalingSpec, observation: &Observation<'_>, draft: &Draft) -> bool {
    if spec.scaling_modifiers.is_some() {
        return draft.facts.failures.is_empty();
    }
    let mut triggers = observation
        .readings
        .iter()
        .zip(&draft.facts.active)
        .enumerate();
    triggers.any(|(position, (reading, active))| {
        let mut queues = observation.queues.iter();
        let may_be_at_work = queues.any(|one| {
            one.trigger == position
                && matches!(one.activity, QueueActivity::AtWork | QueueActivity::Unknown)
        });
        let is_assumed = match reading {
            Reading::Values(values) => may_be_at_work && values.active == Some(false),
            Reading::Pods(_) | Reading::Failed(_) => true,
        };
        *active == Some(true) && !is_assumed
    })
}

/// Evaluates again with other limits, if the target's own evaluation does not do what its groups require.
pub(super) fn obey(
    order: &GroupOrder,
    demand: GroupDemand,
    spec: &mut Cow<'_, ScalingSpec>,
    draft: &mut Draft,
    evaluate: impl Fn(&ScalingSpec) -> Draft,
) {
    let is_running = draft.facts.current > 0;
    let has_to_run = match order.required_action {
        RequiredAction::Run => is_running || !spec.pause.scale_out,
        RequiredAction::Stay | RequiredAction::Sleep => is_running,
        RequiredAction::Stop => false,
    };
    if spec.pause.is_full() {
        return;
    }
    if has_to_run && draft.desired() == 0 {
        let spec = spec.to_mut();
        (spec.min_replicas, spec.idle_replicas) = (spec.hpa_min().min(spec.max_replicas), None);
        let own_minimum = draft.explanation.min_replicas;
        *draft = evaluate(spec);
        draft.explanation.min_replicas = own_minimum;
        report_running(spec, draft);
    } else if order.sleeps_all
        && !has_to_run
        && (demand == GroupDemand::Fixed || (demand == GroupDemand::Lingering && !is_running))
    {
        let spec = spec.to_mut();
        (spec.min_replicas, spec.idle_replicas) = (0, None);
        // The group's cooldown has passed.
        (spec.cooldown, spec.initial_cooldown) = (Duration::ZERO, Duration::ZERO);
        spec.needs_active_trigger = true;
        *draft = evaluate(spec);
        let message =
            "Triggers are not active, and the workload sleeps with its group (neap.dev/sleep-all)";
        set_activity_message(draft, message);
        draft.explanation.follows_group = draft.desired() == 0;
    } else if order.required_action == RequiredAction::Run {
        draft.explanation.follows_group =
            !is_running && draft.desired() > 0 && demand != GroupDemand::Active;
    } else {
        // Otherwise its own cooldown is the reason.
        let was_never_active = draft.state().last_active().is_none();
        draft.explanation.follows_group = is_running && draft.desired() == 0 && was_never_active;
    }
}

/// Names the group as the reason why an inactive target runs. The engine has only seen a minimum.
fn report_running(spec: &ScalingSpec, draft: &mut Draft) {
    if draft.desired() == spec.min_replicas {
        draft.explanation.follows_group = true;
        let steps = &mut draft.explanation.steps;
        steps.retain(|step| {
            !matches!(
                step,
                Step::RaisedToMin { .. }
                    | Step::Clamped {
                        side: Bound::Min,
                        ..
                    }
            )
        });
        steps.push(Step::DirectionPaused {
            direction: Direction::Down,
            from: 0,
            hold: Some(Hold {
                cause: HoldCause::Group,
                detail: "it was woken with its group".to_owned(),
            }),
        });
    }
    if let (0, Some(to)) = (draft.facts.current, draft.write()) {
        let (kind, namespace, name) = (&spec.target_kind, &spec.namespace, &spec.target_name);
        draft.announce_activation(Event {
            kind: EventKind::Normal,
            reason: "KEDAScaleTargetActivated".into(),
            message: format!("Scaled {kind} {namespace}/{name} from 0 to {to}, with its group"),
        });
    }
    let message =
        "Triggers are not active, but the workload runs with its group (neap.dev/wake-with)";
    set_activity_message(draft, message);
}

fn set_activity_message(draft: &mut Draft, message: &'static str) {
    let mut conditions = draft.conditions.iter_mut();
    if let Some(active) = conditions.find(|condition| condition.kind == ConditionType::Active) {
        active.message = message.into();
    }
}

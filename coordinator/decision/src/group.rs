//! What a ScaledObject asks of its groups, and what they require of it.

use neap_cluster::{GroupDemand, GroupFloor};
use neap_engine::{
    Bound, ConditionStatus, ConditionType, Direction, Evaluation, Event, EventKind, Hold,
    HoldCause, ScalingSpec, Step,
};

/// Returns the demand that follows from an evaluation without a floor.
pub(super) fn demand(spec: &ScalingSpec, evaluation: &Evaluation) -> GroupDemand {
    let facts = &evaluation.facts;
    // With only cpu and memory, a target always counts as active.
    let can_activate = facts.active.iter().any(Option::is_some);
    let is_active = evaluation.conditions.iter().any(|condition| {
        condition.kind == ConditionType::Active && condition.status == ConditionStatus::True
    });
    let can_reach_zero = spec.inactive_replicas() == 0 && !spec.pause.scale_in;
    let last_active = evaluation.state.last_active();
    let cools_down = last_active.is_some_and(|at| facts.at <= at + spec.cooldown);
    if evaluation.desired == 0 {
        GroupDemand::Idle
    } else if spec.pause.is_full() || !can_activate {
        GroupDemand::Fixed
    } else if is_active {
        GroupDemand::Active
    } else if can_reach_zero || cools_down || !facts.failures.is_empty() {
        GroupDemand::Lingering
    } else {
        GroupDemand::Fixed
    }
}

/// Returns whether `floor` overrules an evaluation.
pub(super) fn forbids_zero(floor: GroupFloor, spec: &ScalingSpec, evaluation: &Evaluation) -> bool {
    let is_running = evaluation.facts.current > 0;
    let applies = match floor {
        GroupFloor::Zero => false,
        GroupFloor::Keep => is_running,
        GroupFloor::Wake => is_running || !spec.pause.scale_out,
    };
    applies && evaluation.desired == 0 && !spec.pause.is_full()
}

/// Names the group as the reason why an inactive target runs. The engine has only seen a minimum.
pub(super) fn report_floor(spec: &ScalingSpec, evaluation: &mut Evaluation) {
    if evaluation.desired == spec.min_replicas {
        let steps = &mut evaluation.explanation.steps;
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
                cause: HoldCause::Other,
                detail: "it was woken with its group".to_owned(),
            }),
        });
    }
    if let (0, Some(to)) = (evaluation.facts.current, evaluation.write) {
        let (kind, namespace, name) = (&spec.target_kind, &spec.namespace, &spec.target_name);
        evaluation.events.push(Event {
            kind: EventKind::Normal,
            reason: "KEDAScaleTargetActivated".into(),
            message: format!("Scaled {kind} {namespace}/{name} from 0 to {to}, with its group"),
        });
    }
    let mut conditions = evaluation.conditions.iter_mut();
    if let Some(active) = conditions.find(|condition| condition.kind == ConditionType::Active) {
        active.message =
            "Triggers are not active, but the workload runs with its group (neap.dev/wake-with)"
                .into();
    }
}

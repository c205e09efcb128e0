//! KEDA's rules: activation, cooldown, idle replicas, pauses and fallbacks.

use std::time::Duration;

use crate::support::{
    Target, at, cpu, external, failed, fallback, of_pods, per_pod, samples, spec, units, value,
};
use neap_engine::{
    Behavior, CapacityFloor, ConditionStatus, ConditionType, Evaluation, Failure, Fallback,
    FallbackBehavior, FirstStep, MetricSpec, PodReadings, Reading, Step, TriggerOutcome,
    ValueTarget,
};
use neap_units::MilliValue;

fn queue() -> Target {
    Target::new(spec(vec![external("queue", 5)]), 0)
}

fn condition(evaluation: &Evaluation, kind: ConditionType) -> (ConditionStatus, &str) {
    let condition = evaluation
        .conditions
        .iter()
        .find(|condition| condition.kind == kind);
    let condition = condition.unwrap_or_else(|| panic!("no {kind} in {evaluation:?}"));
    (condition.status, condition.reason.as_ref())
}

fn events(evaluation: &Evaluation) -> Vec<(&str, &str)> {
    evaluation
        .events
        .iter()
        .map(|event| (event.reason.as_ref(), event.message.as_str()))
        .collect()
}

#[test]
fn a_trigger_is_active_above_its_activation_threshold() {
    let mut target = queue();
    let MetricSpec::External { activation, .. } = &mut target.spec.triggers[0].metric else {
        panic!("external")
    };
    *activation = units(50);
    let rests = target.step_values(&[50], at(0));
    assert_eq!(rests.write, None, "{:?}", rests.explanation);
    assert_eq!(
        condition(&rests, ConditionType::Active),
        (ConditionStatus::False, "ScalerNotActive")
    );
    assert_eq!(
        condition(&rests, ConditionType::ScalingActive),
        (ConditionStatus::False, "ScalingDisabled")
    );
    let active = target.step_values(&[51], at(1));
    assert_eq!(
        condition(&active, ConditionType::Active),
        (ConditionStatus::True, "ScalerActive")
    );
    assert!(target.replicas >= 1);
}

#[test]
fn the_first_step_from_zero_is_limited_by_the_behavior_unless_the_annotation_is_set() {
    let mut target = queue();
    target.spec.behavior = Some(Behavior::default());
    let first = target.step_values(&[100], at(0));
    // Starting from 1, the default policies allow 4 more.
    assert_eq!(first.write, Some(5), "{:?}", first.explanation);
    assert_eq!(
        events(&first),
        [(
            "KEDAScaleTargetActivated",
            "Scaled apps/v1.Deployment ns/web from 0 to 5, triggered by s0-queue"
        )]
    );
    let second = target.step_values(&[100], at(1));
    assert_eq!(
        second.write, None,
        "the first step counts towards the policy: {:?}",
        second.explanation
    );
    assert_eq!(second.deadline, Some(at(15)));

    let mut target = queue();
    target.spec.first_step = FirstStep::Value;
    assert_eq!(target.step_values(&[100], at(0)).write, Some(20));
    let mut target = queue();
    target.spec.min_replicas = 3;
    assert_eq!(
        target.step_values(&[1], at(0)).write,
        Some(3),
        "at least min"
    );
}

#[test]
fn after_the_cooldown_the_target_scales_to_zero_in_one_step() {
    let mut target = queue();
    // Without `behavior`, the HPA would continue to scale up to the highest recommendation.
    target.spec.behavior = Some(Behavior::default());
    target.step_values(&[100], at(0));
    target.run(&[0], 1..100);
    let cooling = target.step_values(&[0], at(100));
    assert_eq!(cooling.write, None, "{:?}", cooling.explanation);
    assert_eq!(
        condition(&cooling, ConditionType::Active),
        (ConditionStatus::False, "ScalerCooldown")
    );
    assert!(
        cooling
            .explanation
            .steps
            .iter()
            .any(|step| matches!(step, Step::CoolingDown { initial: false, .. }))
    );
    // The cooldown ends after 300 s, exclusive.
    target.run(&[0], 101..301);
    assert!(target.replicas > 0);
    let before = target.replicas;
    let gone = target.step_values(&[0], at(301));
    assert_eq!(gone.write, Some(0), "{:?}", gone.explanation);
    assert_eq!(
        events(&gone),
        [(
            "KEDAScaleTargetDeactivated",
            format!("Deactivated apps/v1.Deployment ns/web from {before} to 0").as_str()
        )]
    );
}

#[test]
fn a_target_that_was_never_active_has_only_the_initial_cooldown() {
    let mut target = Target::new(spec(vec![external("queue", 5)]), 7);
    target.spec.created_at = at(0);
    target.spec.initial_cooldown = Duration::from_secs(60);
    let waits = target.step_values(&[0], at(60));
    assert!(
        waits
            .explanation
            .steps
            .iter()
            .any(|step| matches!(step, Step::CoolingDown { initial: true, .. }))
    );
    assert_eq!(waits.deadline.map(|at| at.as_millis()), Some(60_001));
    assert_eq!(target.step_values(&[0], at(61)).write, Some(0));
}

#[test]
fn a_target_scales_to_and_from_its_idle_replicas_in_one_step() {
    let mut target = Target::new(spec(vec![external("queue", 5)]), 0);
    target.spec.min_replicas = 3;
    target.spec.idle_replicas = Some(1);
    target.replicas = 1;
    assert_eq!(target.step_values(&[0], at(0)).write, None, "stays idle");
    assert_eq!(target.step_values(&[1], at(1)).write, Some(3));
    assert_eq!(target.run(&[0], 2..302), [], "cools down");
    assert_eq!(target.step_values(&[0], at(302)).write, Some(1));
}

#[test]
fn an_inactive_target_below_min_scales_to_min() {
    let mut target = Target::new(spec(vec![external("queue", 5)]), 0);
    target.spec.min_replicas = 2;
    let raised = target.step_values(&[0], at(0));
    assert_eq!(raised.write, Some(2), "{:?}", raised.explanation);
}

#[test]
fn force_activation_activates_a_target_without_active_triggers() {
    let mut target = queue();
    target.spec.force_activation = true;
    let forced = target.step_values(&[0], at(0));
    assert_eq!(forced.write, Some(1));
    assert_eq!(
        events(&forced)[0].1,
        "Scaled apps/v1.Deployment ns/web from 0 to 1, caused by forced activation annotation"
    );
}

#[test]
fn pauses_apply_to_both_directions_or_one() {
    let mut target = queue();
    target.spec.pause.paused = true;
    let paused = target.step_values(&[100], at(0));
    assert_eq!(paused.write, None);
    assert_eq!(
        condition(&paused, ConditionType::Paused),
        (ConditionStatus::True, "ScaledObjectPaused")
    );
    target.spec.pause.replicas = Some(4);
    assert_eq!(target.step_values(&[100], at(1)).write, Some(4));
    target.spec.pause = neap_engine::Pause::default();
    assert!(target.step_values(&[100], at(2)).write > Some(4));

    let mut target = queue();
    target.spec.pause.scale_out = true;
    assert_eq!(
        target.step_values(&[100], at(0)).write,
        None,
        "also from zero"
    );
    let mut target = queue();
    target.step_values(&[100], at(0));
    target.spec.pause.scale_in = true;
    for second in 1..2000 {
        target.step_values(&[0], at(second));
    }
    assert!(target.replicas >= 4, "{}", target.replicas);
}

#[test]
fn a_target_with_only_pod_metrics_is_always_active() {
    let mut target = Target::new(spec(vec![cpu(50)]), 0);
    target.spec.min_replicas = 1;
    let none = samples(0, 0, at(0));
    let evaluation = target.step(&[of_pods(&none)], at(0));
    assert_eq!(evaluation.write, Some(1));
    assert_eq!(
        condition(&evaluation, ConditionType::Active).0,
        ConditionStatus::True
    );
}

#[test]
fn a_failing_trigger_keeps_the_replicas_and_sets_conditions() {
    let mut target = queue();
    target.step_values(&[20], at(0));
    let before = target.replicas;
    for second in 1..1000 {
        target.step(&failed(second), at(second));
    }
    assert_eq!(target.replicas, before, "no scaling to zero on an error");
    let evaluation = target.step(&failed(1000), at(1000));
    assert_eq!(
        condition(&evaluation, ConditionType::Ready),
        (ConditionStatus::False, "TriggerError")
    );
    assert_eq!(
        condition(&evaluation, ConditionType::ScalingActive),
        (ConditionStatus::False, "FailedGetExternalMetric")
    );
}

#[test]
fn one_failing_trigger_prevents_scaling_down_but_not_up() {
    let two = vec![external("a", 5), external("b", 5)];
    let mut target = Target::new(spec(two), 4);
    let readings = |milli: &'static MilliValue, second: i64| {
        [
            value(std::slice::from_ref(milli), at(second)),
            failed(second)[0],
        ]
    };
    static LOW: MilliValue = MilliValue::from_units(5);
    static HIGH: MilliValue = MilliValue::from_units(40);
    for second in 0..1000 {
        target.step(&readings(&LOW, second), at(second));
    }
    assert_eq!(target.replicas, 4);
    let up = target.step(&readings(&HIGH, 1000), at(1000));
    assert_eq!(up.write, Some(8), "{:?}", up.explanation);
    assert!(up.error.is_some());
    assert_eq!(
        condition(&up, ConditionType::Ready),
        (ConditionStatus::Unknown, "PartialTriggerError")
    );
}

#[test]
fn explanations_list_triggers_that_the_decision_does_not_depend_on() {
    let mut target = queue();
    target.replicas = 200;
    let outside = target.step_values(&[40], at(0));
    assert_eq!(outside.write, Some(100), "{:?}", outside.explanation);
    let value = Some(units(40));
    assert_eq!(
        outside.explanation.triggers[0].outcome,
        TriggerOutcome::NotComputed { value }
    );
    for attempt in 1..=2 {
        let outcome = &target
            .step(&failed(attempt), at(attempt))
            .explanation
            .triggers[0]
            .outcome;
        assert!(
            matches!(outcome, TriggerOutcome::Failed { failures, .. } if i64::from(*failures) == attempt),
            "{outcome:?}"
        );
    }
}

#[test]
fn the_fallback_applies_above_the_threshold_and_each_attempt_counts_once() {
    let mut target = queue();
    target.spec.fallback = Some(fallback(FallbackBehavior::Static));
    for attempt in 1..=3 {
        // Ten evaluations of one failed attempt count once.
        for _ in 0..10 {
            let evaluation = target.step(&failed(attempt), at(attempt));
            assert_eq!(
                evaluation.write, None,
                "attempt {attempt}: {:?}",
                evaluation.explanation
            );
        }
    }
    assert_eq!(
        target
            .state
            .health()
            .next()
            .map(|(_, health)| health.failures),
        Some(3)
    );
    target.step(&failed(4), at(4));
    assert!(target.replicas > 0, "a fallback counts as active");
    for second in 5..60 {
        target.step(&failed(4), at(second));
    }
    assert_eq!(target.replicas, 6);
    let evaluation = target.step(&failed(4), at(60));
    assert_eq!(
        condition(&evaluation, ConditionType::Fallback),
        (ConditionStatus::True, "FallbackExists")
    );
    assert!(matches!(
        evaluation.explanation.triggers[0].outcome,
        TriggerOutcome::Fallback {
            failures: 4,
            replicas: 6,
            ..
        }
    ));
    let works = target.step_values(&[30], at(61));
    assert_eq!(target.state.health().count(), 0);
    assert_eq!(
        condition(&works, ConditionType::Fallback),
        (ConditionStatus::False, "NoFallbackFound")
    );
}

#[test]
fn an_unpolled_trigger_prevents_scaling_to_zero() {
    let mut target = Target::new(spec(vec![external("queue", 5)]), 7);
    target.spec.created_at = at(0);
    target.spec.fallback = Some(Fallback {
        replicas: 0,
        ..fallback(FallbackBehavior::Static)
    });
    let unread = [Reading::Failed(Failure::not_read_yet(at(10)))];
    let waits = target.step(&unread, at(10));
    assert_eq!(
        waits.write, None,
        "it may be active: {:?}",
        waits.explanation
    );
    let rests = target.step(&failed(11), at(11));
    assert_eq!(rests.write, Some(0), "as in KEDA: {:?}", rests.explanation);
}

#[test]
fn fallback_behaviors_determine_the_replicas() {
    let settles_at = |behavior, start: i32| {
        let mut target = Target::new(spec(vec![external("queue", 5)]), start);
        target.spec.fallback = Some(fallback(behavior));
        for second in 0..1000 {
            target.step(&failed(second), at(second));
        }
        target.replicas
    };
    assert_eq!(settles_at(FallbackBehavior::Static, 9), 6);
    assert_eq!(settles_at(FallbackBehavior::CurrentReplicas, 9), 9);
    assert_eq!(settles_at(FallbackBehavior::CurrentReplicasIfHigher, 9), 9);
    assert_eq!(settles_at(FallbackBehavior::CurrentReplicasIfHigher, 2), 6);
    assert_eq!(settles_at(FallbackBehavior::CurrentReplicasIfLower, 9), 6);
    assert_eq!(settles_at(FallbackBehavior::CurrentReplicasIfLower, 2), 2);
}

#[test]
fn the_fallback_of_a_value_target_uses_the_ready_replicas() {
    let mut target = Target::new(spec(vec![external("queue", 5)]), 3);
    let MetricSpec::External {
        target: value_target,
        ..
    } = &mut target.spec.triggers[0].metric
    else {
        panic!("external")
    };
    *value_target = ValueTarget::Value(units(5));
    target.spec.fallback = Some(fallback(FallbackBehavior::Static));
    for second in 0..100 {
        target.step(&failed(second), at(second));
    }
    assert_eq!(target.replicas, 6);
}

#[test]
fn a_capacity_floor_keeps_the_replicas_that_the_arrivals_need() {
    let mut trigger = per_pod("delay", MilliValue::new(50));
    trigger.metric = MetricSpec::Pods {
        average_value: MilliValue::new(50),
        capacity_floor: Some(CapacityFloor::default()),
    };
    let mut target = Target::new(spec(vec![trigger]), 1);
    target.spec.min_replicas = 1;
    target.spec.settings.downscale_stabilization = Duration::from_secs(30);
    let mut step = |delay: i64, rate: i64, second: i64| {
        let samples = samples(usize::try_from(target.replicas).unwrap(), delay, at(second));
        let reading = Reading::Pods(PodReadings {
            samples: &samples,
            unknown: &[],
            arrival_rate: Some(units(rate)),
            recent: &[],
        });
        target.step(&[reading], at(second));
        target.replicas
    };
    // A pod handles 10 arrivals per second. With 25, the delay rises until there are enough pods.
    assert_eq!(step(10, 10, 0), 1);
    let mut replicas = 1;
    for second in 1..60 {
        replicas = step(if replicas < 3 { 100 } else { 0 }, 25, second);
    }
    assert!((3..=4).contains(&replicas), "{replicas}");
    let settled = replicas;
    for second in 60..400 {
        replicas = step(0, 25, second);
        assert!(replicas >= 3, "fewer pods would have a delay");
    }
    assert!(replicas <= settled);
    for second in 400..800 {
        replicas = step(0, 0, second);
    }
    assert_eq!(replicas, 1, "without load the target scales to min");
}

#[test]
fn a_failed_write_records_the_recommendation_but_no_change() {
    let mut target = Target::new(spec(vec![external("queue", 5)]), 2);
    target.spec.behavior = Some(Behavior::default());
    let evaluation = {
        let hundred = units(100);
        target.evaluate(&[value(std::slice::from_ref(&hundred), at(0))], at(0))
    };
    assert_eq!(evaluation.write, Some(6));
    let refused = evaluation.after_failed_write("conflict");
    assert_eq!(refused.state.last_change(), None);
    assert!(!refused.state.recommendations().is_empty());
    assert_eq!(refused.events[0].reason, "FailedRescale");
    assert_eq!(
        refused.events[0].message,
        "New size: 6; reason: external metric s0-queue(nil) above target; error: conflict"
    );
    target.state = refused.state;
    assert_eq!(target.step_values(&[100], at(1)).write, Some(6), "retried");
}

#[test]
fn the_original_replicas_are_those_of_the_first_evaluation() {
    let mut target = Target::new(spec(vec![external("queue", 5)]), 7);
    target.step_values(&[100], at(0));
    target.step_values(&[100], at(20));
    assert_eq!(target.state.original_replicas(), Some(7));
}

#[test]
fn a_gradual_deactivation_follows_the_policies() {
    let mut target = Target::new(spec(vec![external("queue", 5)]), 5);
    let mut behavior = Behavior::default();
    behavior.scale_down.policies = vec![neap_engine::ScalingPolicy {
        kind: neap_engine::PolicyKind::Pods,
        value: 2,
        period: Duration::from_secs(60),
    }];
    target.spec.behavior = Some(behavior);
    target.spec.settings.gradual_deactivation = true;
    let replicas = [1, 30, 62, 90, 123].map(|second| target.step_values(&[0], at(second)).desired);
    assert_eq!(replicas, [3, 3, 1, 1, 0]);
}

//! The goal reports whether it was met, and saves no pods after a miss.

use neap_engine::{GoalOutcome, GoalStatus, GoalVerdict, QueueMode, Term};

use super::model::{Kind, Model};
use crate::support::external;

fn outcome(model: &Model) -> GoalOutcome {
    model.explanation().outcome.unwrap()
}

#[test]
fn the_late_share_is_close_to_that_of_the_messages_and_is_forgotten() {
    for kind in [Kind::Shared, Kind::Depth, Kind::Partitioned(48)] {
        let mut model = Model::steady(kind, 30, 20.0);
        assert_eq!(outcome(&model).verdict, GoalVerdict::Met, "{kind:?}");
        model.run(300, 20.0);
        model.add(2_000);
        model.run(1, 20.0);
        let is_late = model.calculation().unwrap().expected_wait > 10.0;
        assert_eq!(outcome(&model).verdict == GoalVerdict::Met, !is_late);
        model.run(299, 20.0);
        let (found, late) = (outcome(&model), model.late_share());
        assert_eq!(
            (found.verdict, found.period.as_secs()),
            (GoalVerdict::Missed, 600)
        );
        assert_eq!(found.is_estimated, kind != Kind::Shared);
        let tolerance = if found.is_estimated { 0.07 } else { 0.01 };
        assert!(
            (found.late_share.unwrap() - late).abs() <= tolerance,
            "{kind:?}: {found:?}, {late}"
        );
        model.run(420, 20.0);
        assert_eq!(outcome(&model).verdict, GoalVerdict::Met, "{kind:?}");
    }
}

#[test]
fn after_a_miss_the_threshold_is_a_floor() {
    let mut model = Model::steady(Kind::Shared, 60, 20.0);
    model.spec.triggers = vec![external("queue", 5)];
    model.add(500);
    model.run(5, 20.0);
    assert_eq!(model.explanation().mode, QueueMode::Rates);
    assert!(model.calculation().unwrap().replicas < 25);
    model.run(15, 20.0);
    let (queue, own) = (model.explanation(), model.calculation().unwrap());
    assert_eq!(
        (queue.mode, own.decided_by),
        (QueueMode::Cautious, Term::Threshold)
    );
    assert_eq!(own.replicas, (queue.waiting / 5.0).ceil() as i32);
    assert_eq!(queue.status, GoalStatus::ScalingByRates);
}

#[test]
fn after_a_miss_no_probe_removes_pods() {
    let mut model = Model::steady(Kind::Depth, 30, 20.0);
    model.run(200, 60.0);
    model.forget_results();
    model.run(360, 1.0);
    assert!(model.range().0 >= 10, "{:?}", model.range());
    model.run(900, 1.0);
    assert_eq!(model.replicas.last(), Some(&1));
}

#[test]
fn a_goal_that_cannot_measure_is_not_in_effect() {
    let mut without_rate = Model::new(Kind::Depth, 1);
    without_rate.run(90, 20.0);
    let mut with_gaps = Model::steady(Kind::Shared, 30, 5.0);
    for is_failing in [true, false].repeat(40) {
        with_gaps.is_failing = is_failing;
        with_gaps.run(1, 5.0);
    }
    for model in [without_rate, with_gaps] {
        assert_eq!(outcome(&model).verdict, GoalVerdict::NotInEffect);
    }
}

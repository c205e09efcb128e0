use std::time::Duration;

use neap_api::ReplicaPeriod;
use neap_engine::{
    Evaluation, MetricSpec, Settings, Timing, TriggerSpec, ValueReading, ValueTarget,
};
use neap_units::MilliValue;

use super::*;

/// One replica per unit of load, at most 50, without a stabilization window.
fn spec() -> ScalingSpec {
    let queue = TriggerSpec {
        metric_name: "s0-queue".to_owned(),
        name: None,
        kind: "queue".to_owned(),
        metric: MetricSpec::External {
            selector: None,
            target: ValueTarget::AverageValue(MilliValue::from_units(1)),
            activation: MilliValue::ZERO,
        },
    };
    ScalingSpec {
        min_replicas: 1,
        max_replicas: 50,
        triggers: vec![queue],
        settings: Settings {
            downscale_stabilization: Duration::ZERO,
            ..Settings::default()
        },
        ..ScalingSpec::default()
    }
}

/// A decision that no later rule has changed.
struct Finished {
    evaluation: Evaluation,
    max_replicas: i32,
    next_period_change: Option<jiff::Timestamp>,
}

/// Returns the decision on a target with 4 replicas that have matched its load until now.
fn decide_on(load: i64, circumstances: &Circumstances<'_>) -> Finished {
    decide_with(Timing::Live, load, circumstances)
}

fn decide_with(timing: Timing, load: i64, circumstances: &Circumstances<'_>) -> Finished {
    let decide_at = |seconds: i64, load, circumstances, state: &DecisionState| {
        let now = Timestamp::from_millis(seconds * 1_000);
        let reading = Reading::Values(ValueReading {
            values: &[MilliValue::from_units(load)],
            active: None,
            at: now,
            timing,
            unread_share: 0.0,
        });
        let observation = Observation {
            spec_replicas: 4,
            status_replicas: 4,
            ready_replicas: Some(4),
            pods: &[],
            selector_error: None,
            readings: &[reading],
            queues: &[],
            latency: None,
        };
        let decision = decide(&spec(), circumstances, state, &observation, now);
        Finished {
            evaluation: decision.draft.finish(),
            max_replicas: decision.max_replicas,
            next_period_change: decision.next_period_change,
        }
    };
    let usual = Circumstances::default();
    let before = decide_at(0, 4, &usual, &DecisionState::default());
    decide_at(15, load, circumstances, &before.evaluation.state)
}

#[test]
fn held_requests_lift_the_policies_but_neither_the_schedule_nor_the_capacity() {
    let mut circumstances = Circumstances::default();
    assert_eq!(decide_on(40, &circumstances).evaluation.write, Some(8));
    let decide_on =
        |load, circumstances: &Circumstances<'_>| decide_with(Timing::Urgent, load, circumstances);
    assert_eq!(decide_on(40, &circumstances).evaluation.write, Some(40));

    let night = ReplicaPeriod {
        start: "0 0 * * *".to_owned(),
        end: "0 6 * * *".to_owned(),
        timezone: "UTC".to_owned(),
        min_replica_count: None,
        max_replica_count: Some(30),
    };
    let schedule = ReplicaSchedule::new(&[night], &spec()).unwrap();
    circumstances.schedule = Some((&schedule, "2026-11-02T01:00:00Z".parse().unwrap()));
    let decision = decide_on(40, &circumstances);
    assert_eq!(decision.evaluation.write, Some(30));
    let end = "2026-11-02T06:00:00Z".parse().unwrap();
    assert_eq!(decision.next_period_change, Some(end));

    let bounds = CapacityBounds {
        max: Some(20),
        ..CapacityBounds::default()
    };
    circumstances.capacity = Some(&bounds);
    let decision = decide_on(40, &circumstances);
    assert_eq!(decision.evaluation.write, Some(20));
    assert_eq!(decision.max_replicas, 20);
}

#[test]
fn doubtful_data_scales_up_but_not_down_and_the_evaluation_says_why() {
    let usual = Circumstances::default();
    assert_eq!(decide_on(2, &usual).evaluation.write, Some(2));
    let unread = Diagnosis::new(neap_units::FailureKind::NotReadYet);
    let partial = [(0, "a shard is missing".to_owned(), unread)];
    let (mut incomplete, mut edited, mut outdated) = (usual, usual, usual);
    incomplete.incomplete = &partial;
    edited.is_edited = true;
    outdated.outdated = Some("pods may be outdated");
    for (circumstances, why) in [
        (incomplete, "a shard is missing"),
        (edited, "no scale down to 2: the object was edited"),
        (outdated, "no scale down to 2: pods may be outdated"),
    ] {
        assert_eq!(decide_on(6, &circumstances).evaluation.write, Some(6));
        let evaluation = decide_on(2, &circumstances).evaluation;
        assert_eq!(evaluation.write, None, "{why}");
        let diagnosis = circumstances.incomplete.first().map(|_| unread);
        assert_eq!(evaluation.explanation.triggers[0].diagnosis, diagnosis);
        let mut conditions = evaluation.conditions.iter();
        let is_shown = conditions.any(|condition| condition.message.contains(why));
        assert!(is_shown, "{why}: {:?}", evaluation.conditions);
    }
}

#[test]
fn a_decision_leaves_out_a_long_name() {
    let observation = Observation {
        spec_replicas: 1,
        status_replicas: 1,
        ready_replicas: None,
        pods: &[],
        selector_error: None,
        readings: &[],
        queues: &[],
        latency: None,
    };
    let (mut spec, usual, state) = (spec(), Circumstances::default(), DecisionState::default());
    for (bytes, is_kept) in [(253, true), (254, false)] {
        spec.triggers[0].name = Some("x".repeat(bytes).into());
        let decision = decide(&spec, &usual, &state, &observation, Timestamp::default());
        let trigger = &decision.draft.finish().explanation.triggers[0];
        assert_eq!(trigger.name.is_some(), is_kept);
    }
}

/// Returns when a member with a minimum and a cooldown of 60 s lets its group sleep. It is active only at second 0,
/// and its reading at second 1000 lacks a pod.
fn end_of_lingering(evaluations: impl Iterator<Item = i64>) -> Option<i64> {
    let spec = ScalingSpec {
        cooldown: Duration::from_mins(1),
        ..spec()
    };
    let order = GroupOrder {
        required_action: neap_cluster::RequiredAction::Run,
        sleeps_all: true,
    };
    let circumstances = Circumstances {
        group: Some(&order),
        ..Circumstances::default()
    };
    let mut state = DecisionState::default();
    let demands = evaluations.map(|second| {
        let now = Timestamp::from_millis(second * 1_000);
        let values = [MilliValue::from_units((second == 0).into())];
        let reading = ValueReading {
            unread_share: if second == 1000 { 1.0 } else { 0.0 },
            ..ValueReading::new(&values, now)
        };
        let observation = Observation {
            spec_replicas: 1,
            status_replicas: 1,
            ready_replicas: Some(1),
            pods: &[],
            selector_error: None,
            readings: &[Reading::Values(reading)],
            queues: &[],
            latency: None,
        };
        let decision = decide(&spec, &circumstances, &state, &observation, now);
        state = decision.draft.finish().state;
        (second, decision.group_demand == Some(GroupDemand::Fixed))
    });
    let mut afterwards = demands.skip_while(|(_, is_fixed)| !is_fixed);
    let (end, _) = afterwards.next()?;
    assert!(afterwards.all(|(_, is_fixed)| is_fixed));
    Some(end)
}

#[test]
fn the_cooldown_of_a_member_with_a_minimum_stands_still_in_an_outage() {
    assert_eq!(end_of_lingering(0..200), Some(61));
    // The reading at second 20 counts for one sync, so 35 s have passed before the outage.
    assert_eq!(end_of_lingering((0..=20).chain(1000..1200)), Some(1027));
    assert_eq!(end_of_lingering((0..=70).chain(1000..1200)), Some(61));
}

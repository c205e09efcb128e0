//! Readings between two syncs: when they add pods, and when those go again.

use std::time::Duration;

use neap_engine::{
    Behavior, DecisionState, FirstStep, MetricSpec, Observation, PodReadings, PolicyKind, Reading,
    Restraint, ScalingPolicy, Step, Timing, ValueReading, ValueTarget, WorkInProgress, evaluate,
};
use neap_units::MilliValue;

use crate::support::{Target, at, cpu, external, failed, pods, samples, spec, units, value};

/// Returns a target that needs one replica per unit of load. It has had 10 until second 20, and syncs at 30, 45 and so on.
fn ten() -> Target {
    let mut target = Target::new(spec(vec![external("load", 1)]), 10);
    assert_eq!(target.run(&[10], 0..20), []);
    target
}

/// Returns the writes for a spike that no sync sees, after which the load is `after`.
fn spike(target: &mut Target, after: i64) -> Vec<(i64, i32)> {
    [
        target.run(&[18], 20..22),
        target.run(&[after], 22..300),
        target.run(&[10], 300..400),
    ]
    .concat()
}

fn restraint(target: &mut Target, load: i64, second: i64) -> Option<Restraint> {
    let evaluation = target.step_values(&[load], at(second));
    assert_eq!(evaluation.write, None, "{:?}", evaluation.explanation);
    evaluation.explanation.hpa_count?.restraint
}

#[test]
fn a_load_that_lasts_takes_one_write_and_then_enters_the_window() {
    let mut target = ten();
    let early = target.step_values(&[18], at(20));
    assert_eq!(
        (early.desired, early.explanation.hpa_count.unwrap().replicas),
        (18, 10)
    );
    assert_eq!(target.run(&[18], 21..31), []);
    assert_eq!(target.run(&[10], 31..400), [(345, 10)]);
}

#[test]
fn the_pods_of_a_false_start_go_again() {
    assert_eq!(spike(&mut ten(), 10), [(20, 18), (45, 10)]);
}

#[test]
fn a_load_within_the_tolerance_of_both_counts_does_not_confirm_a_head_start() {
    let mut target = ten();
    assert_eq!(target.run(&[12], 20..21), [(20, 12)]);
    assert_eq!(target.run(&[11], 21..60), [(45, 10)]);
}

#[test]
fn taking_pods_back_obeys_a_written_window_and_policy() {
    let mut behavior = Behavior::default();
    behavior.scale_down.stabilization_window = Some(Duration::from_secs(100));
    behavior.scale_down.policies = vec![ScalingPolicy {
        kind: PolicyKind::Pods,
        value: 5,
        period: Duration::from_secs(60),
    }];
    let mut target = ten();
    target.spec.behavior = Some(behavior);
    assert_eq!(spike(&mut target, 10), [(20, 18), (120, 13), (180, 10)]);
    assert_eq!(
        restraint(&mut target, 18, 400),
        Some(Restraint::Budget),
        "their whole stay counts"
    );
}

#[test]
fn pods_that_may_hold_work_stay_for_the_window() {
    for (work, after, until) in [
        (WorkInProgress::Hidden, 10, 330),
        (WorkInProgress::Unknown, 0, 300),
        (WorkInProgress::Unknown, 10, 45),
    ] {
        let mut target = ten();
        target.spec.settings.work_in_progress = work;
        assert_eq!(
            spike(&mut target, after),
            [(20, 18), (until, 10)],
            "{work:?}"
        );
    }
}

#[test]
fn neither_a_paused_scale_in_nor_a_failing_trigger_lets_pods_go() {
    let mut target = ten();
    target.run(&[18], 20..21);
    for second in 21..100 {
        assert_eq!(target.step(&failed(second), at(second)).write, None);
    }
    target.spec.pause.scale_in = true;
    assert_eq!(target.run(&[10], 100..200), []);
    assert_eq!(
        restraint(&mut target, 30, 200),
        Some(Restraint::NoScaleDown)
    );
}

#[test]
fn spikes_between_all_syncs_cost_about_one_percent() {
    let mut target = ten();
    let mut surplus = 0;
    for second in 20..36_020 {
        target.step_values(&[if second % 120 == 20 { 30 } else { 10 }], at(second));
        surplus += target.replicas - 10;
    }
    assert!((3_000..4_300).contains(&surplus), "{surplus} of 360,000");
}

#[test]
fn in_noise_only_a_step_beyond_it_gets_a_head_start() {
    let mut target = ten();
    for second in 20..200 {
        target.step_values(&[10 - second % 3 * 4], at(second));
    }
    assert_eq!(restraint(&mut target, 13, 200), Some(Restraint::Noise));
    assert_eq!(target.run(&[17], 201..202), [(201, 17)]);
}

#[test]
fn a_polled_reading_that_the_sync_will_see_is_never_restrained() {
    for (next_poll, write) in [(29, None), (31, Some(18))] {
        let mut target = ten();
        target.spec.pause.scale_in = true;
        let values = [units(18)];
        let reading = ValueReading {
            timing: Timing::Polled {
                next: at(next_poll),
            },
            ..ValueReading::new(&values, at(20))
        };
        assert_eq!(
            target.step(&[Reading::Values(reading)], at(20)).write,
            write
        );
    }
}

#[test]
fn the_recent_cpu_usage_sizes_the_step() {
    let mut target = Target::new(spec(vec![cpu(50)]), 10);
    let writes = [(0, 500, 500), (1, 515, 650), (2, 535, 850), (3, 545, 900)].map(
        |(second, mean, recent)| {
            let readings = PodReadings {
                samples: &samples(10, mean, at(second)),
                unknown: &[],
                arrival_rate: None,
                recent: &[Some(MilliValue::new(recent)); 10],
            };
            target.step(&[Reading::Pods(readings)], at(second)).write
        },
    );
    assert_eq!(writes, [None, None, None, Some(18)]);
}

/// Returns the replicas after each reading: its second, the old pod's sample, and the recent CPU of both pods. The new pod is
/// ready from second 2, and has no sample yet.
fn with_a_second_pod(readings: &[(i64, i64, &[i64])]) -> Vec<i32> {
    let mut target = Target::new(spec(vec![cpu(50)]), 1);
    let mut pods = pods(2);
    pods[1].ready.as_mut().unwrap().since = Some(at(2));
    let step = |&(second, usage, recent): &(i64, i64, &[i64])| {
        let recent: Vec<_> = recent
            .iter()
            .copied()
            .map(MilliValue::new)
            .map(Some)
            .collect();
        let readings = PodReadings {
            samples: &samples(1, usage, at(second)),
            unknown: &[],
            arrival_rate: None,
            recent: &recent,
        };
        let observation = Observation {
            spec_replicas: target.replicas,
            status_replicas: target.replicas,
            ready_replicas: None,
            pods: &[&pods[0], &pods[1]][..target.replicas.min(2) as usize],
            selector_error: None,
            readings: &[Reading::Pods(readings)],
            queues: &[],
            latency: None,
        };
        let evaluation = evaluate(&target.spec, &target.state, &observation, at(second));
        (target.state, target.replicas) = (evaluation.state, evaluation.desired);
        target.replicas
    };
    readings.iter().map(step).collect()
}

#[test]
fn a_load_that_stays_on_the_old_pod_is_not_counted_twice() {
    let readings: [(_, _, &[_]); 3] = [(0, 500, &[]), (1, 900, &[]), (15, 900, &[])];
    assert_eq!(with_a_second_pod(&readings), [1, 2, 2]);
}

#[test]
fn a_dip_of_the_old_pod_is_relief_only_if_the_new_pod_works() {
    for (of_new_pod, replicas) in [(0, 2), (450, 3)] {
        let readings: [(_, _, &[_]); 4] = [
            (0, 500, &[500]),
            (1, 900, &[900]),
            (6, 900, &[600, of_new_pod.min(300)]),
            (15, 900, &[900, of_new_pod]),
        ];
        assert_eq!(with_a_second_pod(&readings), [1, 2, 2, replicas]);
    }
}

#[test]
fn the_counts_survive_their_encoding_and_a_write_that_fails() {
    let mut target = ten();
    target.run(&[18], 20..21);
    target.state = DecisionState::decode(&target.state.encode()).unwrap();
    assert_eq!(target.run(&[10], 21..60), [(45, 10)]);

    let refused = target.step_values(&[16], at(60));
    (target.state, target.replicas) = (refused.after_failed_write("refused").state, 10);
    assert_eq!(target.run(&[10], 61..200), [(61, 16)]);
}

#[test]
fn the_ratio_of_a_value_metric_is_applied_once() {
    for (from, value, to) in [(8, 125, 10), (20, 80, 16)] {
        for (poll, length, start) in [(15, 15, 30), (15, 15, 37), (1, 15, 37), (60, 60, 67)] {
            let mut trigger = external("latency", 100);
            if let MetricSpec::External { target, .. } = &mut trigger.metric {
                *target = ValueTarget::Value(units(100));
            }
            let mut target = Target::new(spec(vec![trigger]), from);
            target.spec.settings.downscale_stabilization = Duration::ZERO;
            let writes = (0..200_i64).filter_map(|second| {
                let polled = second - (second - start).rem_euclid(poll);
                let values = [units(if (start..start + length).contains(&polled) {
                    value
                } else {
                    100
                })];
                let reading = ValueReading {
                    timing: Timing::Polled {
                        next: at(polled + poll),
                    },
                    ..ValueReading::new(&values, at(polled))
                };
                target.step(&[Reading::Values(reading)], at(second)).write
            });
            assert_eq!(
                writes.collect::<Vec<_>>(),
                [to],
                "every {poll} s, from {start}"
            );
        }
    }
}

#[test]
fn false_starts_do_not_use_up_the_policy_for_scaling_up() {
    let mut behavior = Behavior::default();
    behavior.scale_up.policies = vec![ScalingPolicy {
        kind: PolicyKind::Pods,
        value: 4,
        period: Duration::from_secs(300),
    }];
    let mut target = ten();
    target.spec.behavior = Some(behavior);
    for start in [20, 80] {
        assert_eq!(target.run(&[14], start..start + 1), [(start, 14)]);
        assert_eq!(target.run(&[10], start + 1..start + 60), [(start + 25, 10)]);
    }
    assert_eq!(target.run(&[14], 140..160), [(140, 14)]);
}

#[test]
fn a_late_write_that_takes_pods_back_does_not_delay_the_next_sync() {
    let mut target = ten();
    target.run(&[14], 20..21);
    target.run(&[10], 21..45);
    let refused = target.step_values(&[10], at(45));
    (target.state, target.replicas) = (refused.after_failed_write("refused").state, 14);
    assert_eq!(target.run(&[10], 59..60), [(59, 10)]);
    assert_eq!(target.run(&[20], 60..80), [(60, 20)]);
}

#[test]
fn an_outage_does_not_shorten_the_stay_of_pods_that_may_hold_work() {
    let mut target = ten();
    target.spec.settings.work_in_progress = WorkInProgress::Hidden;
    target.run(&[18], 20..21);
    target.run(&[10], 21..31);
    assert_eq!(target.run(&[10], 1000..1400), [(1285, 10)]);
}

#[test]
fn the_first_step_from_zero_enters_the_window() {
    let mut target = Target::new(spec(vec![external("load", 1)]), 0);
    target.spec.first_step = FirstStep::Value;
    assert_eq!(target.run(&[30], 0..1), [(0, 30)]);
    assert_eq!(target.run(&[1], 1..400), [(315, 1)]);
}

#[test]
fn small_additions_to_a_head_start_are_collected() {
    // The write at 30 is that of a sync.
    for (first, load, second) in [(20, 17, 22), (20, 18, 21), (30, 14, 31)] {
        let mut target = ten();
        assert_eq!(target.run(&[12], first..first + 1), [(first, 12)]);
        target.pending = 2;
        assert_eq!(
            target.run(&[load.into()], first + 1..first + 5),
            [(second, load)]
        );
    }
}

#[test]
fn a_load_at_the_edge_of_the_tolerance_is_not_called_noise() {
    assert_eq!(restraint(&mut ten(), 11, 20), None);
}

#[test]
fn a_failing_source_prevents_a_head_start_but_unread_cpu_does_not() {
    for (other, write) in [(external("other", 1), None), (cpu(50), Some(18))] {
        let mut target = ten();
        target.spec.triggers.push(other);
        let evaluation = target.step(&[value(&[units(18)], at(20)), failed(20)[0]], at(20));
        assert_eq!(evaluation.write, write);
    }
}

#[test]
fn neither_an_outage_nor_a_failing_source_uses_up_the_budget() {
    for failing in [0..0, 21..600] {
        let mut target = ten();
        target.run(&[12], 20..21);
        target.spec.triggers.push(external("other", 1));
        for second in failing {
            target.step(
                &[value(&[units(10)], at(second)), failed(second)[0]],
                at(second),
            );
        }
        target.run(&[10, 0], 600..650);
        assert_eq!(
            (target.replicas, target.run(&[18, 0], 650..651)),
            (10, vec![(650, 18)])
        );
    }
}

#[test]
fn the_limit_of_a_head_start_is_explained() {
    let mut target = Target::new(spec(vec![cpu(50)]), 10);
    let [_, steps] = [(0, 500, 500), (1, 600, 1500)].map(|(second, mean, recent)| {
        let readings = PodReadings {
            samples: &samples(10, mean, at(second)),
            unknown: &[],
            arrival_rate: None,
            recent: &[Some(MilliValue::new(recent)); 10],
        };
        target
            .step(&[Reading::Pods(readings)], at(second))
            .explanation
            .steps
    });
    assert_eq!(
        steps.last(),
        Some(&Step::LimitedToDouble { from: 30, to: 20 })
    );
}

#[test]
fn between_syncs_a_schedule_enters_the_window_only_if_it_adds_pods() {
    for (scheduled, until) in [(15, 345), (10, 330)] {
        let mut target = ten();
        target.spec.settings.downscale_stabilization = Duration::from_secs(310);
        target.spec.triggers.push(external("schedule", 1));
        target.spec.triggers[1].kind = "cron".to_owned();
        target.run(&[1, scheduled], 25..26);
        assert_eq!(target.run(&[1, 0], 26..400), [(until, 1)]);
    }
}

#[test]
fn a_long_reversal_hold_delays_both_the_way_back_and_the_count() {
    let mut target = ten();
    target.spec.settings.reversal_hold = Duration::from_secs(60);
    target.run(&[12], 20..21);
    assert_eq!(target.run(&[10], 21..90), [(80, 10)]);
    assert_eq!(target.run(&[20], 90..139), []);
    assert_eq!(target.step_values(&[20], at(139)).deadline, Some(at(140)));
    assert_eq!(target.run(&[20], 140..141), [(140, 20)]);
}

#[test]
fn workers_that_have_not_started_go_first_except_in_a_rollout() {
    for (surge, writes) in [(0, &[(45, 13)][..]), (2, &[])] {
        let mut target = ten();
        target.spec.settings.work_in_progress = WorkInProgress::Hidden;
        target.spec.settings.downscale_stabilization = Duration::from_secs(100);
        target.run(&[18], 20..21);
        (target.surge, target.pending) = (surge, 5);
        assert_eq!(target.run(&[10], 21..46), writes);
        target.pending = 0;
        assert_eq!(target.run(&[10], 46..200), [(120, 10)]);
    }
}

#[test]
fn changes_from_before_a_behavior_do_not_count_for_its_policies() {
    let mut target = Target::new(spec(vec![external("load", 1)]), 8);
    assert_eq!(target.run(&[16], 0..15), [(0, 16)]);
    let mut behavior = Behavior::default();
    behavior.scale_down.stabilization_window = Some(Duration::ZERO);
    behavior.scale_down.policies = vec![ScalingPolicy {
        kind: PolicyKind::Pods,
        value: 1,
        period: Duration::from_secs(60),
    }];
    target.spec.behavior = Some(behavior.clone());
    target.state = DecisionState::decode(&target.state.encode()).unwrap();
    assert_eq!(target.run(&[4], 15..30), [(15, 15)]);

    // That step was made under the policy, so it counts again when the policy returns.
    target.spec.behavior = None;
    assert_eq!(target.run(&[20], 30..45), [(30, 20)]);
    target.spec.behavior = Some(behavior);
    assert_eq!(target.run(&[4], 45..80), [(75, 19)]);
}

//! Pods are not load: surge pods, canaries and the pods of a head start.

use std::ops::Range;

use neap_engine::{
    Evaluation, MetricSpec, PodPhase, PodReadings, Reading, Resource, ResourceTarget, Restraint,
    Timing, TriggerSpec, ValueReading, ValueTarget, ZeroHandling,
};
use neap_units::MilliValue;

use crate::support::{
    Target, at, cpu, external, failed, of_pods, per_pod, pods, samples, spec, units,
};

/// Returns a memory and a `Value` trigger, each with a target of 100.
fn levels() -> [TriggerSpec; 2] {
    let memory = MetricSpec::Resource {
        resource: Resource::Memory,
        container: None,
        target: ResourceTarget::AverageValue(units(100)),
    };
    let value = MetricSpec::External {
        selector: None,
        target: ValueTarget::Value(units(100)),
        activation: units(0),
    };
    [memory, value].map(|metric| TriggerSpec {
        metric,
        ..external("level", 100)
    })
}

/// Evaluates a metric that has this value, or this value on each pod.
fn step(target: &mut Target, value: i32, second: i64) -> Evaluation {
    if matches!(target.spec.triggers[0].metric, MetricSpec::External { .. }) {
        return target.step_values(&[value.into()], at(second));
    }
    let pods = (target.replicas + target.surge) as usize + target.others.len();
    let samples = samples(pods, units(value.into()).get(), at(second));
    target.step(&[of_pods(&samples)], at(second))
}

/// Returns the writes with their seconds. `value` is a function of the number of pods.
fn run(target: &mut Target, value: impl Fn(i32) -> i32, seconds: Range<i64>) -> Vec<(i64, i32)> {
    let write = |second| {
        let value = value(target.replicas + target.surge);
        Some((second, step(target, value, second).write?))
    };
    seconds.filter_map(write).collect()
}

#[test]
fn a_metric_within_the_tolerance_changes_nothing_whatever_pods_exist() {
    for trigger in levels() {
        for value in [90, 97, 100, 110] {
            let mut target = Target::new(spec(vec![trigger.clone()]), 4);
            for (surge, from) in [0, 1, 4, -2, 0].into_iter().zip((0..).step_by(400)) {
                target.surge = surge;
                let writes = run(&mut target, |_| value, from..from + 400);
                assert_eq!(writes, [], "{trigger:?} at {value}, surge {surge}");
            }
        }
    }
}

#[test]
fn a_level_below_its_target_adds_no_pod_in_a_lasting_surge() {
    for trigger in levels() {
        let mut target = Target::new(spec(vec![trigger]), 3);
        target.surge = 3;
        assert_eq!(run(&mut target, |_| 89, 0..400), []);
        assert_eq!(
            step(&mut target, 89, 400).explanation.with_surplus_pods,
            Some(6)
        );
        assert_eq!(
            step(&mut target, 50, 401).explanation.with_surplus_pods,
            None
        );
        assert_eq!(run(&mut target, |_| 120, 405..406), [(405, 6)]);
    }
}

#[test]
fn a_total_is_compared_with_the_replicas_and_not_with_the_pods() {
    // A load that really needs the surge pods gets as many replicas.
    for (surge, load, replicas, of_hpa) in [
        (2, 20, 20, Some(22)),
        (5, 21, 20, Some(21)),
        (5, 25, 25, None),
    ] {
        let mut target = Target::new(spec(vec![external("load", 1)]), 20);
        target.surge = surge;
        let why = step(&mut target, load, 0).explanation;
        assert_eq!((why.desired, why.with_surplus_pods), (replicas, of_hpa));
    }
}

/// Returns targets whose 10 replicas have been at the target until second 20. The last one has a metric that pods share.
fn steady(surge: i32) -> impl Iterator<Item = Target> {
    let triggers = levels().into_iter().chain([per_pod("work", units(100))]);
    triggers.map(move |trigger| {
        let mut target = Target::new(spec(vec![trigger]), 10);
        target.surge = surge;
        assert_eq!(run(&mut target, |_| 100, 0..20), []);
        target
    })
}

#[test]
fn pods_that_lower_a_metric_are_confirmed() {
    for mut target in steady(0) {
        assert_eq!(run(&mut target, |pods| 1500 / pods, 20..900), [(20, 15)]);
    }
}

#[test]
fn pods_that_do_not_lower_a_metric_ask_for_no_more() {
    for mut target in steady(0) {
        assert_eq!(run(&mut target, |_| 130, 20..30), [(20, 13)]);
        let count = step(&mut target, 130, 30).explanation.hpa_count.unwrap();
        // Now that the HPA would have them too, the next head start is a part of the same write. A Value counts once per sync.
        let is_value = matches!(target.spec.triggers[0].metric, MetricSpec::External { .. });
        assert_eq!(
            (count.replicas, target.replicas),
            (13, if is_value { 13 } else { 17 })
        );
    }
}

#[test]
fn pods_that_lower_a_metric_in_part_count_in_part() {
    for mut target in steady(0) {
        assert_eq!(run(&mut target, |pods| 200 - 5 * pods, 20..30), [(20, 15)]);
        let count = step(&mut target, 125, 30).explanation.hpa_count.unwrap();
        assert_eq!(count.replicas, 15);
    }
}

#[test]
fn after_a_spike_of_a_level_its_pods_go_step_by_step() {
    for (surge, steps) in [(0, &[13, 12, 11, 10][..]), (2, &[15, 14, 13, 12, 11, 10])] {
        for mut target in steady(surge).take(2) {
            // Limits the head start.
            target.spec.max_replicas = steps[0];
            let writes = [
                run(&mut target, |_| 130, 20..24),
                run(&mut target, |_| 99, 24..900),
            ];
            let expected: Vec<_> = [20, 45, 60, 75, 90, 105]
                .into_iter()
                .zip(steps.iter().copied())
                .collect();
            assert_eq!(writes.concat(), expected);
        }
    }
}

#[test]
fn a_metric_that_is_slow_to_fall_keeps_most_of_its_pods() {
    let level = [(20, 15), (45, 14), (60, 13), (75, 15)];
    for (mut target, expected) in steady(0).zip([&level[..], &level, &[(20, 15)]]) {
        let writes = [
            run(&mut target, |_| 150, 20..24),
            run(&mut target, |pods| 1500 / pods, 24..900),
        ];
        assert_eq!(writes.concat(), expected);
    }
}

#[test]
fn a_fall_across_a_gap_confirms_nothing() {
    for mut target in steady(0) {
        assert_eq!(run(&mut target, |_| 130, 20..21), [(20, 13)]);
        target.step(&failed(21), at(21));
        run(&mut target, |_| 99, 300..400);
        assert_eq!(target.replicas, 10);
    }
}

#[test]
fn the_surge_that_a_head_start_brings_is_no_load() {
    for mut target in steady(5) {
        assert_eq!(run(&mut target, |_| 120, 20..21), [(20, 18)]);
        target.surge = 9;
        let count = step(&mut target, 120, 30).explanation.hpa_count.unwrap();
        assert_eq!(count.replicas, 18);
    }
}

#[test]
fn pods_of_a_head_start_stay_while_they_are_unread() {
    let mut target = Target::new(spec(vec![per_pod("work", units(100))]), 4);
    run(&mut target, |_| 100, 0..1);
    assert_eq!(run(&mut target, |_| 200, 1..2), [(1, 8)]);
    for second in 2..200 {
        let old = samples(4, 50_000, at(second));
        assert_eq!(target.step(&[of_pods(&old)], at(second)).write, None);
    }
}

#[test]
fn a_total_that_rises_with_the_pods_does_not_confirm_them() {
    let mut target = Target::new(spec(vec![external("heaps", 100)]), 10);
    assert_eq!(run(&mut target, |pods| 99 * pods, 0..20), []);
    assert_eq!(run(&mut target, |pods| 130 * pods, 20..28), [(20, 13)]);
    assert_eq!(
        run(&mut target, |pods| 99 * pods, 28..400),
        [(45, 12), (60, 11), (75, 10)]
    );
}

#[test]
fn a_total_that_goes_on_growing_counts_in_full() {
    for (total, replicas) in [(1400, 14), (1700, 17)] {
        let mut target = Target::new(spec(vec![external("queue", 100)]), 10);
        run(&mut target, |_| 1000, 0..20);
        assert_eq!(run(&mut target, |_| 1300, 20..21), [(20, 13)]);
        assert_eq!(run(&mut target, |_| total, 21..400), [(30, replicas)]);
    }
}

/// Returns a steady target with a metric that pods share.
fn steady_work() -> Target {
    steady(0).last().unwrap()
}

#[test]
fn no_pod_is_taken_back_from_a_metric_above_the_tolerance() {
    for mut target in steady(0).take(2) {
        assert_eq!(run(&mut target, |_| 200, 20..24), [(20, 20)]);
        assert_eq!(run(&mut target, |_| 115, 24..60), []);
    }
}

#[test]
fn canaries_allow_larger_steps_back() {
    let mut target = steady(0).next().unwrap();
    (target.others, target.spec.max_replicas) = (pods(10), 16);
    assert_eq!(run(&mut target, |_| 130, 20..24), [(20, 16)]);
    assert_eq!(
        run(&mut target, |_| 99, 24..200),
        [(45, 14), (60, 12), (75, 10)]
    );
}

#[test]
fn a_canary_is_not_taken_for_a_pod_that_the_quota_refuses() {
    let mut target = steady_work();
    target.others = pods(1);
    run(&mut target, |_| 100, 20..21);
    assert_eq!(run(&mut target, |_| 130, 21..22), [(21, 15)]);
    target.surge = -5;
    assert_eq!(run(&mut target, |_| 105, 22..46), [(45, 11)]);
}

#[test]
fn a_fall_before_the_pods_are_ready_confirms_nothing() {
    let mut target = steady_work();
    assert_eq!(run(&mut target, |_| 130, 20..21), [(20, 13)]);
    (target.pending, target.others) = (3, pods(1));
    run(&mut target, |_| 99, 21..25);
    target.pending = 0;
    run(&mut target, |_| 99, 25..100);
    assert_eq!(target.replicas, 10);
}

#[test]
fn each_metric_has_its_own_response() {
    let [_, level] = levels();
    let mut target = Target::new(spec(vec![external("idle", 1), level]), 10);
    target.run(&[0, 100], 0..20);
    assert_eq!(target.run(&[0, 150], 20..21), [(20, 15)]);
    assert_eq!(target.run(&[0, 100], 21..100), []);
}

#[test]
fn pods_that_have_ended_do_not_delay_a_head_start() {
    let mut target = steady_work();
    target.others = pods(2);
    (target.others[0].deleting, target.others[1].phase) = (true, PodPhase::Failed);
    assert_eq!(run(&mut target, |_| 115, 20..21), [(20, 12)]);
}

#[test]
fn surge_pods_do_not_lift_a_load_above_the_noise() {
    let mut target = steady(2).last().unwrap();
    for second in 20..200 {
        step(&mut target, 100 - second % 3 * 40, second.into());
    }
    let count = step(&mut target, 150, 200).explanation.hpa_count.unwrap();
    assert_eq!(count.restraint, Some(Restraint::Noise));
}

#[test]
fn a_second_evaluation_adds_nothing_to_a_sync_in_a_rollout() {
    let mut target = Target::new(spec(vec![cpu(50)]), 10);
    let readings = [Reading::Pods(PodReadings {
        samples: &samples(15, 600, at(0)),
        unknown: &[],
        arrival_rate: None,
        recent: &[Some(MilliValue::new(680)); 15],
    })];
    for (second, write) in [(0, Some(18)), (0, None), (2, Some(20))] {
        target.surge = 15 - target.replicas;
        let evaluation = target.step(&readings, at(second));
        assert_eq!(evaluation.write, write);
        assert!(second > 0 || evaluation.deadline == Some(at(2)));
    }
}

#[test]
fn only_a_clear_rise_of_a_complete_total_is_put_down_to_the_new_pods() {
    // The total is back at the edge of the tolerance before the pods join.
    for (totals, unread_share, timing, count) in [
        ([1110, 1110], 0.0, Timing::Live, 12),
        ([1140, 1140], 0.0, Timing::Live, 10),
        ([1140, 1140], 0.0, Timing::Urgent, 12),
        ([1095, 1140], 0.2, Timing::Live, 10),
    ] {
        let mut target = Target::new(spec(vec![external("total", 100)]), 10);
        target.run(&[1000], 0..20);
        target.run(&[1300], 20..21);
        target.pending = 3;
        target.run(&[1095], 21..22);
        target.pending = 0;
        let values = [units(totals[0])];
        let first = ValueReading {
            unread_share,
            timing,
            ..ValueReading::new(&values, at(22))
        };
        target.step(&[Reading::Values(first)], at(22));
        let why = target.step_values(&[totals[1]], at(30)).explanation;
        assert_eq!(
            why.hpa_count.unwrap().replicas,
            count,
            "{totals:?} {timing:?}"
        );
    }
}

#[test]
fn the_count_of_an_hpa_follows_its_head_start_from_zero() {
    for (value, replicas) in [(50, 1), (100, 1), (300, 3)] {
        let [_, trigger] = levels();
        let mut target = Target::new(spec(vec![trigger]), 0);
        target.spec.zero = ZeroHandling::HpaScaleToZero;
        target.state.set_scaled_to_zero(true);
        run(&mut target, |_| 0, 0..20);
        assert_eq!(run(&mut target, |_| value, 20..30), [(20, replicas)]);
        let count = step(&mut target, value, 30).explanation.hpa_count.unwrap();
        assert_eq!(count.replicas, replicas);
    }
}

#[test]
fn the_newer_pods_of_a_job_are_not_taken_for_those_of_a_head_start() {
    let count_with = |foreign| {
        let mut target = steady_work();
        assert_eq!(run(&mut target, |_| 200, 20..21), [(20, 20)]);
        target.others = pods(10);
        for pod in &mut target.others {
            (pod.phase, pod.started, pod.ready) = (PodPhase::Pending, None, None);
            pod.foreign = foreign;
        }
        run(&mut target, |_| 200, 21..30);
        let why = step(&mut target, 200, 30).explanation;
        why.hpa_count.unwrap().replicas
    };
    // The HPA would have ten pods at twice the target, and count the Job's as idle.
    assert_eq!((count_with(true), count_with(false)), (10, 20));
}

#[test]
fn an_older_reading_of_another_value_metric_does_not_shorten_a_step() {
    let [_, level] = levels();
    let mut target = Target::new(spec(vec![level.clone(), level]), 8);
    (target.surge, target.others) = (-4, pods(4));
    for pod in &mut target.others {
        pod.ready.as_mut().unwrap().since = Some(at(10));
    }
    let (steady, high) = ([units(100)], [units(150)]);
    let readings = [(&steady, 5), (&high, 15)]
        .map(|(values, second)| Reading::Values(ValueReading::new(values, at(second))));
    assert_eq!(target.step(&readings, at(15)).write, Some(12));
}

/// Returns a target at second 31, with a false start from 10 to 13 on a total of 105 per pod.
fn heaps_after_a_spike() -> Target {
    let mut target = Target::new(spec(vec![external("heaps", 100)]), 10);
    run(&mut target, |pods| 105 * pods, 0..20);
    assert_eq!(run(&mut target, |pods| 130 * pods, 20..28), [(20, 13)]);
    assert_eq!(run(&mut target, |pods| 105 * pods, 28..31), []);
    target
}

fn ends_at_ten(mut target: Target, from: i64) {
    let writes = run(&mut target, |pods| 105 * pods, from..400);
    assert_eq!(target.replicas, 10, "{writes:?}");
}

#[test]
fn a_gap_does_not_confirm_pods_that_raise_a_total() {
    ends_at_ten(heaps_after_a_spike(), 100);
}

#[test]
fn an_unread_pod_does_not_confirm_pods_that_raise_a_total() {
    let (mut target, values) = (heaps_after_a_spike(), [units(12 * 105)]);
    let reading = ValueReading {
        unread_share: 1.0 / 13.0,
        ..ValueReading::new(&values, at(45))
    };
    target.step(&[Reading::Values(reading)], at(45));
    ends_at_ten(target, 46);
}

#[test]
fn a_pod_that_is_ready_again_does_not_confirm_pods_that_raise_a_total() {
    let mut target = heaps_after_a_spike();
    target.pending = 1;
    run(&mut target, |pods| 105 * pods, 31..33);
    target.pending = 0;
    ends_at_ten(target, 33);
}

#[test]
fn terminating_pods_do_not_confirm_pods_that_raise_a_total() {
    let mut target = heaps_after_a_spike();
    assert_eq!(run(&mut target, |_| 13 * 105, 31..46), [(45, 12)]);
    target.others = pods(1);
    target.others[0].deleting = true;
    assert_eq!(run(&mut target, |_| 13 * 105, 46..61), [(60, 11)]);
}

#[test]
fn a_failover_before_the_write_that_takes_pods_back_does_not_confirm_them() {
    let mut target = heaps_after_a_spike();
    assert_eq!(run(&mut target, |pods| 105 * pods, 31..46), [(45, 12)]);
    target.state = target.state.without_unwritten_change(12, 13).unwrap();
    target.replicas = 13;
    ends_at_ten(target, 46);
}

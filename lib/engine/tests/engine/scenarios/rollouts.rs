//! Pods are not load: surge pods, canaries and the pods of a head start.

use std::ops::Range;

use neap_engine::{Evaluation, MetricSpec, Resource, ResourceTarget, TriggerSpec, ValueTarget};

use crate::support::{Target, at, external, failed, of_pods, per_pod, samples, spec, units};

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
    let pods = (target.replicas + target.surge) as usize;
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
        assert_eq!(count.replicas, 13);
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
fn a_total_that_outgrows_the_pods_counts_in_full() {
    let mut target = Target::new(spec(vec![external("queue", 100)]), 10);
    run(&mut target, |_| 1000, 0..20);
    assert_eq!(run(&mut target, |_| 1300, 20..21), [(20, 13)]);
    assert_eq!(run(&mut target, |_| 1700, 21..400), [(30, 17)]);
}

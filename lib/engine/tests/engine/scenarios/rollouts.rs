//! Pods are not load: surge pods, canaries and the pods of a head start.

use std::ops::Range;

use neap_engine::{Evaluation, MetricSpec, Resource, ResourceTarget, TriggerSpec, ValueTarget};

use crate::support::{Target, at, external, of_pods, samples, spec, units};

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

//! The bounds of the target, and what else determines the replicas.

use std::time::Duration;

use neap_engine::{
    Behavior, FallbackBehavior, LatencyStatus, MetricValue, ModifierMetricType, ScalingModifiers,
    ScalingSpec, ZeroHandling,
};
use neap_formula::Formula;

use super::{assert_within, services, services_on, settled};
use crate::service::Service;
use crate::support::{cpu, external, fallback, units};

#[test]
fn the_target_stays_within_its_bounds() {
    for (trigger, highest) in [
        (cpu(20), MetricValue::Utilization(40)),
        (cpu(60), MetricValue::Utilization(88)),
        (external("rate", 5), MetricValue::Average(units(10))),
    ] {
        for mut service in services_on(trigger) {
            service.set_goal(9.0);
            service.run_minutes(60);
            assert_eq!(service.latency().targets[0].in_use, highest);
        }
    }
    for mut service in services_on(external("rate", 34)) {
        for _ in 0..60 {
            service.run_minutes(1);
            assert_within(service.latency().factor, 0.5, 1.2);
        }
    }
}

#[test]
fn the_target_does_not_rise_while_something_else_keeps_the_pods() {
    let causes: [fn(&mut Service); 6] = [
        |service| service.spec.min_replicas = 20,
        |service| service.spec.triggers.push(external("queue", 1)),
        |service| service.spec.pause.scale_in = true,
        |service| service.spec.pause.paused = true,
        |service| service.is_in_control = false,
        |service| {
            let mut behavior = Behavior::default();
            behavior.scale_down.stabilization_window = Some(Duration::from_secs(3600));
            service.spec.behavior = Some(behavior);
        },
    ];
    for cause in causes {
        for mut service in services() {
            let free = service.spec.clone();
            cause(&mut service);
            service.run_minutes(40);
            assert_within(service.replicas(), 20.0, 30.0);
            (service.spec, service.is_in_control) = (free, true);
            service.run_seconds(30);
            assert_within(service.latency().factor, 1.0, 1.4);
        }
    }
}

#[test]
fn the_target_does_not_fall_while_the_maximum_holds_pods_back() {
    for mut service in settled() {
        service.spec.max_replicas = 10;
        service.run_minutes(30);
        assert_eq!(
            (service.replicas(), service.latency().status),
            (10, LatencyStatus::Limited)
        );
        service.spec.max_replicas = 100;
        service.run_minutes(10);
        assert_within(service.latency().factor, 0.85, 1.0);
    }
}

#[test]
fn a_fallback_keeps_its_replicas_and_teaches_nothing() {
    for mut service in services_on(external("rate", 10)) {
        // The fallback's replicas are enough for these requests.
        service.traffic.work = 0.01;
        service.spec.fallback = Some(fallback(FallbackBehavior::Static));
        service.run_minutes(10);
        let before = service.latency().factor;
        service.triggers_fail = true;
        service.run_minutes(20);
        assert_eq!((service.replicas(), service.latency().factor), (6, before));
    }
}

#[test]
fn without_a_trigger_for_the_load_the_status_says_so() {
    for mut service in services() {
        service.spec.latency_goal.as_mut().unwrap().triggers.clear();
        assert_within(service.run_minutes(20).pods, 19.0, 23.0);
        assert_eq!(service.latency().status, LatencyStatus::NoLoadTrigger);
    }
}

#[test]
fn the_target_does_not_keep_falling_while_pods_wait_for_nodes() {
    for mut service in settled() {
        (service.start_seconds, service.traffic.rate) = (1200, 300.0);
        service.run_minutes(35);
        assert_within(service.latency().factor, 0.85, 1.0);
    }
}

#[test]
fn failures_of_idle_pods_leave_no_trace() {
    for mut service in services() {
        (service.spec.min_replicas, service.traffic.failing_share) = (60, 1.0);
        assert_eq!(service.run_minutes(10).most_pods, 60);
        assert_eq!(service.latency().status, LatencyStatus::PodsDoNotHelp);
        assert_within(service.latency().factor, 0.95, 1.0);
    }
}

#[test]
fn a_formula_and_a_plain_hpa_are_steered_too() {
    let changes: [fn(&mut ScalingSpec); 2] = [
        |spec| spec.zero = ZeroHandling::Disabled,
        |spec| {
            spec.scaling_modifiers = Some(ScalingModifiers {
                formula: Formula::parse("rate * 2").unwrap(),
                target: units(20),
                activation_target: units(0),
                metric_type: ModifierMetricType::AverageValue,
            });
        },
    ];
    for change in changes {
        for mut service in services_on(external("rate", 10)) {
            change(&mut service.spec);
            service.run_minutes(30);
            assert_within(service.run_minutes(10).pods, 12.0, 16.0);
        }
    }
}

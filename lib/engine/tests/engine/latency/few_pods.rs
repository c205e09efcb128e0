//! Models of what runs on real pods. With so few, one pod decides between no late requests and an overload.

use std::f64::consts::TAU;

use neap_models::service::Balancing;

use super::{assert_within, services_on};
use crate::support::{cpu, external};

#[test]
fn the_goal_is_met_on_a_wave_although_full_pods_use_less_than_they_request() {
    let busy_pods = |second| 3.5 + 0.7 * (TAU * f64::from(second) / 1200.0).cos();
    let wave: Vec<f64> = (0..1200).map(|second| busy_pods(second) / 0.2).collect();
    for (balancing, most_late) in [(Balancing::Random, 0.01), (Balancing::LeastBusy, 0.001)] {
        for mut service in services_on(cpu(50)) {
            (service.traffic.work, service.traffic.dependency) = (0.2, 0.3);
            (service.model.serving.balancing, service.full_usage) = (balancing, 920.0);
            (service.interval, service.start_seconds) = (1, 10);
            service.set_goal(2.5);
            service.scale_to(9);
            service.run(&wave);
            let outcome = service.run(&wave);
            assert_within(outcome.late_share, 0.0, most_late);
            assert_within(outcome.pods, 4.0, 6.0);
        }
    }
}

/// The service of `examples/latency`.
#[test]
fn the_example_saves_pods_within_ten_minutes() {
    for mut service in services_on(external("rate", 10)) {
        (service.traffic.rate, service.model.serving.balancing) = (95.0, Balancing::LeastBusy);
        service.set_goal(0.3);
        service.scale_to(10);
        assert_within(service.run_minutes(10).late_share, 0.0, 0.01);
        assert_within(service.replicas(), 6.0, 8.0);
    }
}

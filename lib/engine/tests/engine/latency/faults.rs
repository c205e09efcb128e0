//! Missing counts, and lateness that pods do not cure.

use neap_engine::{LatencyGap, LatencyStatus};
use neap_models::service::Work;

use super::{assert_within, services, services_on, settled};
use crate::support::{cpu, external};

const GAPS: [(LatencyGap, LatencyStatus); 3] = [
    (LatencyGap::NoHistogram, LatencyStatus::NoHistogram),
    (LatencyGap::CoarseBuckets, LatencyStatus::CoarseBuckets),
    (LatencyGap::NoReadings, LatencyStatus::NoReadings),
];

#[test]
fn without_counts_the_goal_changes_nothing() {
    for (gap, status) in GAPS {
        for mut service in services() {
            service.gap = Some(gap);
            let mut plain = service.clone();
            plain.spec.latency_goal = None;
            for rate in [200.0, 600.0, 100.0] {
                assert_eq!(service.run(&[rate; 400]), plain.run(&[rate; 400]));
                assert_eq!(service.latency().status, status);
            }
        }
    }
}

#[test]
fn the_written_target_applies_while_counts_are_lost() {
    for mut service in settled() {
        for (gap, status) in GAPS {
            service.gap = Some(gap);
            service.run_minutes(2);
            let latency = service.latency();
            assert_eq!(
                (latency.status, latency.factor, latency.late_share),
                (status, 1.0, None)
            );
            assert_within(service.replicas(), 18.0, 24.0);
            service.gap = None;
            service.run_minutes(2);
            assert_within(service.latency().factor, 1.25, 1.8);
        }
    }
}

#[test]
fn added_pods_outlast_a_short_loss_of_counts() {
    for mut service in services_on(cpu(80)) {
        service.traffic.distribution = Work::Varied;
        service.run_minutes(30);
        let before = service.latency().factor;
        service.gap = Some(LatencyGap::NoReadings);
        service.run_minutes(4);
        assert_within(service.latency().factor, before, before.min(0.95));
        service.run_minutes(2);
        assert_eq!(service.latency().factor, 1.0);
    }
}

#[test]
fn the_written_target_applies_to_few_requests() {
    for mut service in settled() {
        service.traffic.rate = 0.3;
        service.run_minutes(15);
        for failing_share in [0.0, 0.5] {
            service.traffic.failing_share = failing_share;
            service.run_minutes(10);
            let latency = service.latency();
            assert_eq!(
                (latency.status, latency.factor),
                (LatencyStatus::TooFewRequests, 1.0)
            );
        }
    }
}

#[test]
fn a_goal_below_the_time_of_one_request_keeps_no_pods() {
    for mut service in services() {
        service.set_goal(0.04);
        assert_within(service.run_minutes(12).most_pods, 24.0, 42.0);
        assert_eq!(service.latency().status, LatencyStatus::PodsDoNotHelp);
        assert_within(service.replicas(), 19.0, 23.0);
        assert_within(service.run_minutes(180).pods, 19.0, 24.0);
    }
}

#[test]
fn pods_that_do_not_help_are_taken_back() {
    for (dependency, failing_share) in [(1.0, 0.0), (0.0, 0.3), (0.0, 0.05)] {
        for mut service in settled() {
            let before = service.run_minutes(5).pods;
            (service.traffic.dependency, service.traffic.failing_share) =
                (dependency, failing_share);
            assert_within(service.run_minutes(20).most_pods, before, 2.0 * before);
            assert_eq!(service.latency().status, LatencyStatus::PodsDoNotHelp);
            assert_within(service.run_minutes(5).pods / before, 0.85, 1.15);
            (service.traffic.dependency, service.traffic.failing_share) = (0.0, 0.0);
            assert_within(service.run_minutes(10).pods / before, 0.85, 1.15);
            assert_ne!(service.latency().status, LatencyStatus::PodsDoNotHelp);
        }
    }
}

#[test]
fn an_overload_from_a_raised_rate_is_not_taken_for_a_fault() {
    for mut service in services_on(external("rate", 10)) {
        service.traffic.work = 0.03;
        service.run_minutes(40);
        service.traffic.work = 0.08;
        service.run_minutes(20);
        assert_within(service.run_minutes(10).late_share, 0.0, 0.02);
    }
}

#[test]
fn a_few_steady_failures_do_not_pile_up_pods() {
    for failing_share in [0.008, 0.015] {
        for mut service in services() {
            service.traffic.failing_share = failing_share;
            service.run_minutes(240);
            assert_within(service.run_minutes(240).pods, 13.0, 27.0);
        }
    }
}

#[test]
fn two_minutes_of_a_slow_dependency_at_most_double_the_pods() {
    for mut service in services().chain(services_on(external("concurrency", 3))) {
        service.traffic.dependency = 0.2;
        service.set_goal(0.7);
        service.run_minutes(25);
        let before = service.run_minutes(20).pods;
        service.traffic.dependency = 2.0;
        let during = service.run_minutes(2);
        service.traffic.dependency = 0.2;
        let after = [(); 5].map(|()| service.run_minutes(2));
        let most = after.iter().map(|part| part.most_pods);
        assert_within(most.fold(during.most_pods, i32::max), before, 2.0 * before);
        assert!(after.iter().any(|part| part.pods <= 1.15 * before));
        // Two minutes can be a few pods above the mean at any time.
        assert_within(service.run_minutes(20).pods / before, 0.75, 1.15);
    }
}

#[test]
fn the_goal_is_met_again_soon_after_an_incident() {
    for mut service in services_on(cpu(50)) {
        service.set_goal(1.5);
        service.run_minutes(20);
        service.traffic.failing_share = 1.0;
        service.run_minutes(2);
        service.traffic.failing_share = 0.0;
        service.run_minutes(4);
        assert_eq!(service.latency().status, LatencyStatus::Adjusting);
        service.run_minutes(4);
        assert_eq!(service.latency().status, LatencyStatus::Met);
        assert_within(service.latency().late_share.unwrap(), 0.0, 0.01);
    }
}

#[test]
fn requests_in_flight_are_held_back_for_ten_minutes_only() {
    for mut service in services_on(external("concurrency", 3)) {
        service.traffic.dependency = 0.2;
        service.set_goal(0.7);
        service.run_minutes(40);
        let before = service.run_minutes(5).pods;
        service.traffic.dependency = 2.0;
        service.run_minutes(9);
        assert_eq!(service.latency().status, LatencyStatus::PodsDoNotHelp);
        assert_within(
            service.latency().ceiling.unwrap(),
            0.9 * before,
            1.5 * before,
        );
        service.run_minutes(3);
        assert_eq!(service.latency().ceiling, None);
    }
}

#[test]
fn the_ceiling_alone_removes_no_pods() {
    for mut service in services_on(external("concurrency", 3)) {
        service.traffic.dependency = 0.2;
        service.set_goal(5.0);
        service.run_minutes(10);
        (service.traffic.dependency, service.spec.min_replicas) = (2.0, 60);
        service.run_minutes(1);
        service.spec.min_replicas = 1;
        service.run_minutes(7);
        assert_eq!(
            (service.replicas(), service.latency().ceiling),
            (60, Some(60))
        );
    }
}

#[test]
fn silence_ends_the_steering_and_the_relief() {
    for mut service in settled() {
        let before = service.latency().factor;
        service.traffic.dependency = 1.0;
        service.run_minutes(1);
        service.traffic.dependency = 0.0;
        service.run(&[0.0; 135]);
        assert_eq!(service.latency().status, LatencyStatus::TooFewRequests);
        service.run(&[5.0; 90]);
        assert_within(service.latency().factor / before, 0.88, 1.1);
    }
}

//! A goal for the wait changes limits and windows only for its own proposal.

use neap_simulator::Fault;
use serde_json::json;

use super::case::Trigger::{Cpu, Gauge, Polled};
use super::case::{SYNC, cases, first_second, replicas_at};

#[test]
fn another_trigger_keeps_the_limit_and_the_window_of_the_hpa() {
    for mut case in cases(6, 600) {
        case.is_noisy = false;
        case.add(case.in_turn(&[Gauge, Cpu, Polled]));
        case.add_goal(2);
        let rise = case.random.i64(90..120);
        case.set_load(|second| {
            if (rise..200).contains(&second) {
                8.0
            } else {
                1.0
            }
        });
        let twins = case.run();
        for second in rise..200 {
            let limit = 2 * replicas_at(&twins.neap, second - SYNC + 1);
            // A head start may have doubled the replicas just before a sync.
            let limit = limit.max(replicas_at(&twins.hpa, second + SYNC));
            assert!(
                replicas_at(&twins.neap, second) <= limit,
                "at {second}: {twins}"
            );
        }
        let [neap, hpa] = [&twins.neap, &twins.hpa]
            .map(|one| first_second(one, 200, |replicas| replicas < 4 * case.replicas));
        assert!(
            hpa > Some(450) && neap >= hpa.map(|second| second - SYNC),
            "{twins}"
        );
    }
}

#[test]
fn a_fallback_keeps_them_too() {
    for mut case in cases(8, 600) {
        let queue = case.add_goal(case.replicas - 3);
        let (fallback, failure) = (case.in_turn(&[2, 150]), case.random.i64(120..180));
        case.set(
            "fallback",
            json!({"failureThreshold": 3, "replicas": fallback}),
        );
        case.fail(Fault::Source(queue), failure..case.length);
        let twins = case.run();
        let before = replicas_at(&twins.neap, failure);
        let fewer = first_second(&twins.neap, failure, |replicas| replicas < before);
        assert!(
            fewer.is_none_or(|second| second >= failure + 300 - 2 * SYNC),
            "{twins}"
        );
        let more = first_second(&twins.neap, failure, |replicas| replicas > before);
        assert!(
            more.is_none_or(|second| replicas_at(&twins.neap, second) <= 2 * before),
            "{twins}"
        );
        assert_eq!(replicas_at(&twins.neap, case.length), fallback, "{twins}");
    }
}

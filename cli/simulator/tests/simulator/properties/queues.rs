//! A goal for the wait keeps the pods that it needs, and no others.

use std::f64::consts::TAU;

use neap_simulator::Fault;

use super::case::Queue::{Counters, Depth, InFlight, Partitions};
use super::case::{Case, Queue, cases, first_second, replicas_at};

/// A miss counts for ten minutes. Only then does a probe begin to remove pods.
const FORGETTING: i64 = 1_800;

/// Adds a steady queue for which the initial replicas are enough. Returns how many of them are busy.
fn add_steady(case: &mut Case, queue: Queue) -> i32 {
    let busy = case.random.i32(4..=8);
    case.replicas = busy + 2;
    case.add_queue(queue, |_| f64::from(busy));
    busy
}

#[test]
fn a_backlog_behind_stalled_pods_stops_adding_pods() {
    for mut case in cases(8, 900) {
        let queue = case.in_turn(&[InFlight, Counters, Partitions, Depth]);
        let busy = add_steady(&mut case, queue);
        let stall = case.random.i64(120..180);
        case.fail(Fault::SlowPods(u32::MAX), stall..case.length);
        let failover = stall + case.random.i64(400..500);
        case.fail(Fault::Outage, failover..failover + 1);
        let twins = case.run();
        // The brake needs added pods to compare. A depth shows their effect late, and partitions get large steps.
        let limit = busy
            * if matches!(queue, Depth | Partitions) {
                10
            } else {
                5
            };
        let too_many = first_second(&twins.neap, stall, |replicas| replicas > limit);
        assert_eq!(too_many, None, "{twins}");
    }
}

fn assert_slowdown_is_forgotten(mut case: Case, queue: Queue, seconds: i64) {
    let start = case.random.i64(120..180);
    let end = start + seconds;
    case.length = end + FORGETTING;
    let busy = add_steady(&mut case, queue);
    let factor = case.random.u32(3..=4);
    case.fail(Fault::SlowPods(factor), start..end);
    if case.one_in(2) {
        let failover = end - case.random.i64(1..60);
        case.fail(Fault::Outage, failover..failover + 1);
    }
    let twins = case.run();
    let added = first_second(&twins.neap, start, |replicas| replicas > 2 * busy);
    assert!(added.is_some(), "{twins}");
    assert!(replicas_at(&twins.neap, case.length) <= 2 * busy, "{twins}");
}

/// Neap polls Kafka and Redis every second. The placeholders that replace them here get the regular 15 s.
fn poll_fast(case: &mut Case) {
    case.set("pollingInterval", 1);
}

#[test]
fn with_fast_polls_a_short_slowdown_on_partitions_gets_its_pods() {
    for mut case in cases(4, 300) {
        poll_fast(&mut case);
        let busy = add_steady(&mut case, Partitions);
        let start = case.random.i64(120..180);
        case.fail(Fault::SlowPods(4), start..start + 100);
        let twins = case.run();
        let enough = first_second(&twins.neap, start, |replicas| replicas >= 4 * busy);
        assert!(enough.is_some_and(|at| at <= start + 60), "{twins}");
    }
}

#[test]
fn half_an_hour_after_an_eightfold_slowdown_only_the_window_keeps_pods() {
    const DOWN_WINDOW: i64 = 300;
    for mut case in cases(4, 0) {
        poll_fast(&mut case);
        let end = case.random.i64(1_200..2_400);
        (case.start_time, case.length) = (180, end + FORGETTING + DOWN_WINDOW);
        let queue = case.in_turn(&[InFlight, Counters, Partitions, Depth]);
        let busy = add_steady(&mut case, queue);
        case.fail(Fault::SlowPods(8), 120..end);
        let twins = case.run();
        assert!(replicas_at(&twins.neap, end) > 4 * busy, "{twins}");
        assert!(replicas_at(&twins.neap, case.length) <= 2 * busy, "{twins}");
    }
}

#[test]
fn a_slowdown_of_minutes_is_forgotten_within_half_an_hour() {
    for mut case in cases(8, 0) {
        let queue = case.in_turn(&[InFlight, Counters, Partitions, Depth]);
        let seconds = case.random.i64(240..600);
        assert_slowdown_is_forgotten(case, queue, seconds);
    }
}

#[test]
fn a_slowdown_of_up_to_an_hour_is_forgotten_within_half_an_hour() {
    for mut case in cases(4, 0) {
        let seconds = case.random.i64(2_400..3_600);
        assert_slowdown_is_forgotten(case, Counters, seconds);
    }
}

#[test]
fn slow_starts_meet_the_goal_in_a_rise_like_the_last_one() {
    for mut case in cases(4, 0) {
        let period = case.random.i64(1_500..2_000);
        // The first swing shows how fast the load rises.
        (case.warm_up, case.length) = (period.unsigned_abs(), period * 3 / 2);
        case.start_time = case.random.i64(150..=180);
        let lowest = f64::from(case.replicas) * 0.8;
        case.add_queue(case.in_turn(&[InFlight, Counters]), |second| {
            lowest * (2.0 - (second as f64 / period as f64 * TAU).cos())
        });
        case.annotate("neap.dev/max-wait", "10s");
        let twins = case.run();
        let queue = twins.neap.summary.queue.as_ref().unwrap();
        assert!(queue.within_goal.unwrap() >= 0.99, "{queue:?}: {twins}");
        assert!(queue.replicas_vs_need.unwrap() <= 2.0, "{queue:?}: {twins}");
    }
}

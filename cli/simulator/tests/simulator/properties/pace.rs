//! Neap has the HPA's replicas, only sooner.

use std::time::Duration;

use neap_simulator::{Fault, Outcome};

use super::case::Trigger::{Cpu, Gauge, Http, Polled, Ratio};
use super::case::{SYNC, at, cases, first_second, replicas_at};

#[test]
fn on_the_same_readings_neap_never_has_fewer_replicas() {
    for mut case in cases(24, 720) {
        case.add(case.in_turn(&[Gauge, Gauge, Polled]));
        case.set("pollingInterval", 5);
        case.generate_behavior();
        case.generate_pause();
        case.generate_load(&[0.3, 1.0, 1.5, 3.0]);
        let twins = case.run();
        let is_behind =
            |second: &i64| replicas_at(&twins.neap, *second) < replicas_at(&twins.hpa, *second);
        assert_eq!((0..case.length).find(is_behind), None, "{twins}");
    }
}

#[test]
fn failovers_change_nothing() {
    for mut case in cases(8, 480) {
        case.add(case.in_turn(&[Gauge, Cpu, Polled, Ratio]));
        case.set("pollingInterval", 5);
        case.generate_behavior();
        case.generate_load(&[1.5, 2.0, 3.0]);
        let expected = case.run();
        // A new leader polls at once, so each takes over when a poll is due anyway.
        for end in (20..case.length).step_by(20).map(at) {
            case.faults
                .push((Fault::Outage, end - Duration::from_millis(1)..end));
        }
        let twins = case.run();
        assert!(!twins.neap.changes.is_empty(), "{twins}");
        assert!(
            twins.neap.track == expected.neap.track,
            "{twins}\n{expected}"
        );
    }
}

#[test]
fn noise_and_spikes_between_syncs_cost_at_most_seven_percent() {
    for mut case in cases(12, 1_200) {
        let trigger = case.in_turn(&[Gauge, Cpu, Polled, Http]);
        case.add(trigger);
        case.set("pollingInterval", 5);
        // The budget for false starts begins full.
        case.warm_up = 300;
        let every = SYNC * case.random.i64(2..10);
        // Requests that pile up until the next sync would make the HPA follow.
        let height = if trigger == Http {
            1.4
        } else {
            case.one_of(&[1.5, 2.0, 3.0])
        };
        case.set_load(|second| {
            if (18..20).contains(&(second % every)) {
                height
            } else {
                1.0
            }
        });
        let twins = case.run();
        assert!(
            twins.neap.summary.mean <= 1.07 * twins.hpa.summary.mean,
            "{twins}"
        );
    }
}

#[test]
fn a_noisy_step_gets_enough_replicas_sooner_and_in_few_writes() {
    let (mut neap_total, mut hpa_total) = (0, 0);
    for mut case in cases(30, 200) {
        case.add(case.in_turn(&[Cpu, Gauge, Http]));
        let (step, factor) = (case.random.i64(90..105), case.one_of(&[1.5, 2.0, 4.0]));
        case.set_load(|second| if second < step { 1.0 } else { factor });
        let twins = case.run();
        let is_enough = |replicas| f64::from(replicas) >= 0.9 * factor * f64::from(case.replicas);
        let measure = |outcome: &Outcome| {
            let reached = first_second(outcome, step, is_enough).unwrap_or(case.length);
            let writes = outcome
                .changes
                .iter()
                .filter(|change| (at(step)..=at(reached)).contains(&change.at));
            (reached - step, writes.count())
        };
        let [(neap, neap_writes), (hpa, hpa_writes)] = [&twins.neap, &twins.hpa].map(measure);
        assert!(neap <= hpa, "x{factor} at {step}: {twins}");
        assert!(
            neap_writes <= 3 * hpa_writes.max(1),
            "x{factor} at {step}: {twins}"
        );
        (neap_total, hpa_total) = (neap_total + neap, hpa_total + hpa);
    }
    assert!(
        neap_total * 4 <= hpa_total * 3,
        "{neap_total} s against {hpa_total} s"
    );
}

#[test]
fn one_reading_of_a_value_metric_is_applied_once() {
    for mut case in cases(24, 180) {
        let value = case.in_turn(&[125.0, 80.0, 160.0, 60.0]);
        case.add_recorded("Value", |second| {
            if (60..60 + SYNC).contains(&second) {
                value
            } else {
                100.0
            }
        });
        case.start_time = case.one_of(&[0, 2, 5, 30]);
        let interval = case.one_of(&[1, 5, 15]);
        case.set("pollingInterval", interval);
        if value < 100.0 {
            case.set_down_window(0);
        }
        if case.one_in(2) {
            case.add_goal(1);
        }
        let twins = case.run();
        let [neap, hpa] =
            [&twins.neap, &twins.hpa].map(|one| (one.summary.least, one.summary.most));
        assert_ne!(hpa.0, hpa.1, "{twins}");
        assert_eq!(neap, hpa, "{twins}");
    }
}

//! Time without a leader or without readings, and pods without a reading.

use std::time::Duration;

use neap_engine::{Reading, ValueReading};

use crate::support::{Target, at, external, failed, spec, units, value};

/// Returns a target with a window and a cooldown of 40 s, which has needed its 10 replicas until second 30.
fn busy(min: i32) -> Target {
    let mut target = Target::new(spec(vec![external("queue", 1)]), 10);
    target.spec.min_replicas = min;
    target.spec.cooldown = Duration::from_secs(40);
    target.spec.settings.downscale_stabilization = Duration::from_secs(40);
    assert_eq!(target.run(&[10], 0..31), []);
    target
}

#[test]
fn windows_and_cooldowns_stand_still_without_a_leader_or_readings() {
    for (min, write) in [(0, (1011, 0)), (1, (1015, 1))] {
        for failing in [0..0, 46..1000] {
            let mut target = busy(min);
            assert_eq!(target.run(&[0], 31..46), []);
            for second in failing {
                target.step(&failed(second), at(second));
            }
            assert_eq!(target.run(&[0], 1000..1100), [write]);
        }
    }
}

#[test]
fn replicas_that_were_set_during_a_pause_start_the_window_anew() {
    let mut target = busy(1);
    target.spec.pause.replicas = Some(3);
    assert_eq!(target.run(&[1], 31..100), [(31, 3)]);
    target.spec.pause.replicas = None;
    assert_eq!(target.run(&[1], 100..200), [(145, 1)]);
}

#[test]
fn an_active_trigger_renews_the_cooldown_while_another_fails() {
    let mut target = busy(0);
    target.run(&[0], 31..66);
    target.spec.triggers.push(external("other", 1));
    for second in 66..76 {
        target.step(
            &[value(&[units(10)], at(second)), failed(second)[0]],
            at(second),
        );
    }
    assert_eq!(target.run(&[0, 0], 76..200), [(116, 0)]);
}

#[test]
fn unread_pods_count_as_at_the_target_and_prevent_zero() {
    for (sum, unread, replicas) in [(0, 1.0, 1), (3, 4.0, 7), (5, 7.0, 10), (15, 7.0, 15)] {
        let mut target = busy(0);
        let values = [units(sum)];
        for second in 31..300 {
            let reading = ValueReading {
                unread_share: unread / f64::from(target.replicas),
                ..ValueReading::new(&values, at(second))
            };
            target.step(&[Reading::Values(reading)], at(second));
        }
        assert_eq!(target.replicas, replicas, "{sum} with {unread} unread");
    }
}

#[test]
fn each_good_reading_counts_for_one_sync() {
    for min in [0, 1] {
        let mut target = busy(min);
        target.run(&[0], 31..32);
        let writes = [60, 90, 120].map(|second| {
            target.step(&failed(second - 15), at(second - 15));
            target.step_values(&[0], at(second)).write
        });
        assert_eq!(writes, [None, None, Some(min)]);
    }
}

#[test]
fn a_peak_from_before_a_gap_keeps_pods_but_adds_none() {
    let mut target = Target::new(spec(vec![external("queue", 1)]), 2);
    assert_eq!(target.run(&[100], 0..16), [(0, 4), (15, 8)]);
    assert_eq!(target.run(&[2], 375..900), [(675, 2)]);
}

#[test]
fn a_peak_right_after_a_gap_counts_as_in_the_hpa() {
    let mut target = busy(1);
    assert_eq!(target.run(&[35], 400..401), [(400, 20)]);
    assert_eq!(target.run(&[1], 401..420), [(415, 35)]);
}

#[test]
fn a_peak_from_before_zero_adds_no_pods() {
    let mut target = Target::new(spec(vec![external("queue", 1)]), 10);
    target.spec.cooldown = Duration::from_secs(10);
    target.run(&[10], 0..1);
    assert_eq!(target.run(&[0], 1..60), [(11, 0)]);
    assert_eq!(target.run(&[1], 60..400), [(60, 1)]);
}

#[test]
fn a_cooldown_does_not_begin_in_a_gap() {
    let mut target = busy(0);
    target.spec.cooldown = Duration::from_secs(12);
    assert_eq!(target.run(&[0], 100..200), [(113, 0)]);
}

#[test]
fn after_a_failover_the_cooldown_begins_with_the_first_inactive_reading() {
    // The last request of an HTTP trigger does not tell how long another trigger stayed active.
    for last_request in [30, 31] {
        let mut target = busy(0);
        target.state.distrust_last_activity();
        target.state.mark_active(at(last_request));
        assert_eq!(target.run(&[0], 35..200).pop(), Some((76, 0)));
    }
}

#[test]
fn new_activity_ends_the_extension_of_a_cooldown() {
    for active in [100, 101] {
        let mut target = busy(0);
        target.run(&[0], 100..101);
        target.run(&[10], active..active + 1);
        assert_eq!(
            target.run(&[0], active + 1..300).pop(),
            Some((active + 41, 0))
        );
    }
}

#[test]
fn the_time_before_an_object_was_created_again_does_not_extend_its_initial_cooldown() {
    let mut target = Target::new(spec(vec![external("queue", 1)]), 1);
    target.spec.initial_cooldown = Duration::from_secs(40);
    target.spec.created_at = at(0);
    assert_eq!(target.run(&[0], 0..10), []);
    target.spec.created_at = at(1000);
    assert_eq!(target.run(&[0], 1000..1100), [(1041, 0)]);
}

//! Missing readings neither remove pods early nor keep them for ever.

use neap_simulator::Fault;

use super::case::Trigger::{Cpu, Gauge, Http, Polled};
use super::case::{SYNC, cases, first_second, replicas_at};

#[test]
fn an_outage_uses_up_neither_the_window_nor_the_cooldown() {
    for mut case in cases(14, 540) {
        let (trigger, to_zero) = case.in_turn(&[
            (Cpu, false),
            (Gauge, false),
            (Polled, false),
            (Http, false),
            (Gauge, true),
            (Polled, true),
            (Http, true),
        ]);
        case.is_noisy = false;
        case.add(trigger);
        let delay = case.random.i64(60..120);
        if to_zero {
            case.set("minReplicaCount", 0);
            case.set("cooldownPeriod", delay);
        } else {
            case.set_down_window(delay);
        }
        let start = case.random.i64(40..80);
        let end = start + case.random.i64(60..240);
        case.fail(Fault::Outage, start..end);
        case.set_load(|second| if second < start { 1.0 } else { 0.0 });
        let twins = case.run();
        let [neap, hpa] = [&twins.neap, &twins.hpa].map(|one| {
            first_second(one, 0, |replicas| replicas <= i32::from(!to_zero))
                .unwrap_or_else(|| panic!("{twins}"))
        });
        // The last reading before the outage counts for one sync.
        assert!(
            replicas_at(&twins.neap, end + delay - SYNC - 1) >= case.replicas,
            "{twins}"
        );
        assert!(neap - end <= hpa - start + 2 * SYNC, "{twins}");
    }
}

#[test]
fn unread_pods_count_as_at_the_target() {
    for mut case in cases(12, 600) {
        let (trigger, later_load) = case.in_turn(&[(Gauge, 0.0), (Gauge, 0.1), (Cpu, 0.1)]);
        case.is_noisy = false;
        case.add(trigger);
        case.set_down_window(30);
        if trigger == Gauge {
            case.set("minReplicaCount", 0);
            // It ends before the window. Later only unread pods are left, and the whole trigger fails.
            case.set("cooldownPeriod", 5);
        }
        let unread = case.random.i32(2..=case.replicas / 3);
        case.fail(Fault::UnreadPods(unread as usize), 20..case.length);
        case.set_load(|second| if second < 300 { 1.0 } else { later_load });
        let twins = case.run();
        assert!(
            first_second(&twins.neap, 0, |replicas| replicas < case.replicas) > Some(300),
            "{twins}"
        );
        let [neap, hpa] = [&twins.neap, &twins.hpa].map(|one| replicas_at(one, case.length));
        // KEDA knows nothing of unread pods, and goes to zero.
        assert!((0..=1).contains(&(neap - hpa.max(unread))), "{twins}");
    }
}

#[test]
fn an_active_trigger_renews_the_cooldown_while_another_fails() {
    for mut case in cases(9, 420) {
        case.add(case.in_turn(&[Gauge, Polled, Http]));
        let other = case.add_recorded("AverageValue", |_| 0.0);
        let (cooldown, idle_from) = (case.random.i64(60..100), case.random.i64(220..250));
        case.set("minReplicaCount", 0);
        case.set("cooldownPeriod", cooldown);
        // Most of an earlier cooldown has passed when the failure begins, and the load returns.
        let failure = 10 + cooldown - SYNC;
        case.set("pollingInterval", 2);
        case.fail(Fault::Source(other), failure..idle_from + 5);
        case.set_load(|second| {
            if second < 10 || (failure + 3..idle_from).contains(&second) {
                1.0
            } else {
                0.0
            }
        });
        let twins = case.run();
        let zero = first_second(&twins.neap, 0, |replicas| replicas == 0);
        let expected = idle_from + cooldown - 2..idle_from + cooldown + 2 * SYNC;
        assert!(
            zero.is_some_and(|second| expected.contains(&second)),
            "{expected:?}: {twins}"
        );
    }
}

use futures::FutureExt;
use serde_json::json;

use super::*;

fn key(name: &str) -> ObjectKey {
    ObjectKey::new("ns", name)
}

fn row(name: &str, at: i64) -> DecisionRow {
    DecisionRow {
        key: key(name),
        at_micros: at,
        desired: i32::try_from(at).unwrap(),
        decision: json!({"at": at}).to_string(),
    }
}

fn at(micros: i64) -> Timestamp {
    Timestamp::from_microsecond(micros).unwrap()
}

fn gap(from: i64, to: i64) -> Gap {
    Gap {
        from: at(from),
        to: at(to),
    }
}

fn changes(history: &History, name: &str) -> Vec<Value> {
    history.changes(&key(name)).0
}

#[test]
fn a_change_that_is_received_twice_is_kept_once_and_sorted_by_time() {
    let history = History::default();
    for at in [1, 3, 1, 2, 3] {
        history.record_received(row("a", at));
    }
    assert_eq!(
        changes(&history, "a"),
        [json!({"at": 3}), json!({"at": 2}), json!({"at": 1})]
    );
    assert_eq!(history.last_desired(&key("a")), Some(3));
    let (unwritten, _) = history.take_unwritten();
    assert_eq!(unwritten.len(), 1);
    assert_eq!(unwritten[0].1.len(), 3, "each is written once");
    assert_eq!(
        history.own_since(Timestamp::MIN).len(),
        0,
        "received changes are not sent to other replicas"
    );
}

#[test]
fn changes_are_dropped_with_their_target() {
    let history = History::default();
    for name in ["a", "b", "c"] {
        history.record_received(row(name, 1));
    }
    history.forget(&key("a"));
    history.retain(|key| &*key.name == "c");
    assert_eq!(changes(&history, "a"), [] as [Value; 0]);
    assert_eq!(changes(&history, "b"), [] as [Value; 0]);
    assert_eq!(changes(&history, "c").len(), 1);
}

#[test]
fn the_oldest_changes_are_dropped_first() {
    let size = row("a", 1).decision.len();
    let history = History::with_max_bytes(3 * size);
    for at in 1..=5 {
        history.record_received(row("a", at));
    }
    assert_eq!(
        changes(&history, "a"),
        [json!({"at": 5}), json!({"at": 4}), json!({"at": 3})]
    );
    let history = History::default();
    for at in 0..100 {
        history.record_received(row("a", at));
    }
    assert_eq!(changes(&history, "a").len(), MAX_CHANGES_PER_TARGET);
}

#[test]
fn a_busy_target_does_not_displace_the_changes_of_others() {
    let size = row("a", 1).decision.len();
    let history = History::with_max_bytes(4 * size);
    history.record_received(row("quiet", 1));
    for at in 2..=9 {
        history.record_received(row("busy", at));
    }
    assert_eq!(changes(&history, "quiet").len(), 1);
    assert_eq!(changes(&history, "busy").len(), 3);
}

#[test]
fn hpas_give_way_to_scaled_objects_but_keep_some_room() {
    let history = History::with_max_bytes(4 * row("a", 1).decision.len());
    let add_hpas = || {
        for number in 0..9 {
            let key = ObjectKey::of_hpa("ns", &number.to_string());
            history.record_received(DecisionRow { key, ..row("", 1) });
        }
        history
            .all()
            .iter()
            .filter(|(key, _)| key.kind == neap_units::AutoscalerKind::Hpa)
            .count()
    };
    assert_eq!(add_hpas(), 5);
    for at in 1..=9 {
        history.record_received(row("a", at));
    }
    assert_eq!((add_hpas(), changes(&history, "a").len()), (1, 4));
    history.forget(&key("a"));
    assert_eq!(add_hpas(), 5);
}

#[test]
fn gaps_before_the_oldest_change_are_not_returned() {
    let history = History::default();
    history.record_report(at(10), false);
    history.record_leader_change(at(20));
    history.record_received(row("a", 15));
    history.record_received(row("b", 30));
    assert_eq!(history.changes(&key("a")).1, [gap(10, 20)]);
    assert_eq!(history.changes(&key("b")).1, []);
    history.record_leader_change(at(20));
    assert_eq!(
        history.changes(&key("a")).1.len(),
        1,
        "a period without duration is not a gap"
    );
}

#[test]
fn a_long_pause_between_reports_is_a_gap() {
    let second = 1_000_000;
    let history = History::default();
    history.record_report(at(100 * second), false);
    history.record_report(at(105 * second), false);
    assert_eq!(history.changes(&key("a")).1, []);
    let asks_for_copy = |history: &History| history.needs_copy.notified().now_or_never().is_some();
    assert!(!asks_for_copy(&history));
    history.record_report(at(130 * second), false);
    assert!(asks_for_copy(&history));
    let first = gap(105 * second, 130 * second);
    assert_eq!(history.changes(&key("a")).1, [first]);
    // The only member misses nothing, because no other member can decide.
    history.record_report(at(500 * second), true);
    assert_eq!(history.changes(&key("a")).1.len(), 1);

    // The time of the last report survives a restart.
    let restarted = History::default();
    restarted.load(Vec::new(), Some(history.take_unwritten().1));
    restarted.record_report(at(900 * second), false);
    let second_gap = gap(500 * second, 900 * second);
    assert_eq!(restarted.changes(&key("a")).1, [second_gap, first]);
    assert!(!asks_for_copy(&restarted), "it copies at its start anyway");
    restarted.record_leader_change(at(902 * second));
    assert!(!asks_for_copy(&restarted));
    restarted.record_leader_change(at(960 * second));
    assert!(
        asks_for_copy(&restarted),
        "it was cut off during an election"
    );
}

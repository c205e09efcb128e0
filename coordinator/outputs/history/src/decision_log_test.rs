use neap_cluster::testing::evaluation;
use neap_units::clock::{BootTime, ManualClock};

use super::*;
use crate::decisions::HistoryStore;
use crate::hpa_budget;

#[tokio::test]
async fn a_decision_that_panics_is_left_out_and_its_target_says_so() {
    let clock = ManualClock::new(BootTime::from_micros(0), Timestamp::UNIX_EPOCH);
    let history = Arc::new(History::default());
    let log = DecisionLog::new(Arc::new(clock.clone()), history.clone());
    let record = |key: &ObjectKey, desired| {
        clock.advance(Duration::from_secs(1));
        let evaluation = Arc::new(evaluation(desired));
        log.record(key, &evaluation, &Owner::Neap, true, &Arc::default());
        log.record_write(key, &evaluation);
    };
    let [a, b] = ["a", "b"].map(|name| ObjectKey::new("ns", name));
    record(&a, LoggedDecision::POISON);
    record(&b, 2);

    let (targets, changes) = log.report();
    let summary: TargetSummary = serde_json::from_str(&targets[0].summary).unwrap();
    let fault = summary.fault.unwrap();
    assert!(fault.starts_with("a bug in Neap: explanation panicked"));
    assert!(targets[0].latest.is_none() && targets[1].latest.is_some());
    assert_eq!((changes.len(), &changes[0].key), (1, &b));
    let details = log.details(&a).unwrap();
    assert_eq!((details.fault, details.latest), (Some(fault), None));
    assert!(details.changes.is_empty());

    let folder = tempfile::tempdir().unwrap();
    drop(HistoryStore::open(Some(folder.path().into()), &history).await);
    let stored = Arc::new(History::default());
    drop(HistoryStore::open(Some(folder.path().into()), &stored).await);
    assert_eq!(
        [&a, &b].map(|key| stored.last_desired(key)),
        [None, Some(2)]
    );

    record(&a, 3);
    let details = log.details(&a).unwrap();
    assert_eq!((details.fault, details.changes.len()), (None, 1));
}

#[test]
fn a_decision_is_not_rendered_again_after_a_panic() {
    let decision = LoggedDecision::new(Timestamp::UNIX_EPOCH, &Arc::new(evaluation(1)), true);
    let key = ObjectKey::new("ns", "a");
    assert_eq!(decision.render(&key, || 1), Some(1));
    assert_eq!(decision.render::<i32>(&key, || panic!("no unit")), None);
    assert_eq!(decision.render(&key, || 1), None);
}

/// Records that Neap wants `desired` replicas while the controller of an HPA runs `current`.
fn observe(log: &DecisionLog, hpa: &ObjectKey, current: i32, desired: i32) {
    let mut evaluation = evaluation(desired);
    (
        evaluation.explanation.current,
        evaluation.explanation.desired,
    ) = (current, desired);
    let owner = Owner::Hpa {
        name: hpa.name.clone(),
    };
    log.record(hpa, &Arc::new(evaluation), &owner, false, &Arc::default());
}

#[tokio::test]
async fn leads_survive_a_restart_and_none_spans_a_break_in_the_leadership() {
    let clock = ManualClock::new(BootTime::from_micros(0), Timestamp::UNIX_EPOCH);
    let history = Arc::new(History::default());
    let log = DecisionLog::new(Arc::new(clock.clone()), history.clone());
    let hpa = ObjectKey::of_hpa("ns", "web");
    let later = |current, desired| {
        clock.advance(Duration::from_secs(30));
        observe(&log, &hpa, current, desired);
    };
    later(2, 4);
    later(4, 4);
    later(4, 1);
    log.step_down();
    later(1, 1);

    let folder = tempfile::tempdir().unwrap();
    drop(HistoryStore::open(Some(folder.path().into()), &history).await);
    let stored = Arc::new(History::default());
    drop(HistoryStore::open(Some(folder.path().into()), &stored).await);
    let lead = Lead {
        at: Timestamp::from_second(60).unwrap(),
        from: 2,
        to: 4,
        sooner_millis: Some(30_000),
        wanted: Some(4),
    };
    assert_eq!(stored.leads(&hpa), [lead]);
}

#[test]
fn many_hpas_neither_inflate_the_report_nor_displace_other_targets() {
    let clock = ManualClock::new(BootTime::from_micros(0), Timestamp::UNIX_EPOCH);
    let log = DecisionLog::new(Arc::new(clock), Arc::default());
    for number in 0..5_000 {
        observe(&log, &ObjectKey::of_hpa("many", &number.to_string()), 1, 2);
    }
    let huge = ObjectKey::of_hpa("huge", "web");
    log.record_fault(
        &huge,
        FailureKind::Other,
        &"x".repeat(hpa_budget::MAX_BYTES - 1_000),
    );
    let [adopted, modest] = ["many", "modest"].map(|namespace| ObjectKey::of_hpa(namespace, "web"));
    let object = ObjectKey::new("many", "web");
    observe(&log, &modest, 1, 2);
    for key in [&adopted, &object] {
        let evaluation = Arc::new(evaluation(2));
        log.record(key, &evaluation, &Owner::Neap, true, &Arc::default());
        log.record_write(key, &evaluation);
    }

    let (targets, changes) = log.report();
    for key in [adopted, modest, object] {
        assert!(targets.iter().any(|row| row.key == key), "{key}");
        assert!(changes.iter().any(|row| row.key == key), "{key}");
    }
    assert!(targets.iter().all(|row| row.key != huge));
    let bytes = postcard::to_vec(&(targets, changes)).unwrap().len();
    assert_eq!(bytes / hpa_budget::MAX_BYTES, 2);
}

#[test]
fn a_change_enters_the_history_only_once_it_is_written() {
    let clock = ManualClock::new(BootTime::from_micros(0), Timestamp::UNIX_EPOCH);
    let log = DecisionLog::new(Arc::new(clock.clone()), Arc::default());
    let key = ObjectKey::new("ns", "web");
    let mut planned = evaluation(4);
    planned.write = Some(4);
    let planned = Arc::new(planned);
    for _ in 0..3 {
        log.record(&key, &planned, &Owner::Neap, true, &Arc::default());
        clock.advance(REPEAT_CHANGES_FOR * 2);
        assert!(log.report().1.is_empty() && log.own_changes(&key).is_empty());
    }
    log.record_write(&key, &planned);
    assert_eq!(log.own_changes(&key).len(), 1);
    assert_eq!(log.report().1.len(), 1, "a late write is reported too");

    log.forget(&key);
    log.record_write(&key, &planned);
    assert!(log.own_changes(&key).is_empty());
}

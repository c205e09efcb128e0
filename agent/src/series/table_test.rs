use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn at(seconds: f64) -> BootTime {
    BootTime::from_nanos((seconds * 1e9).round() as u64)
}

fn cpu(pod: &str) -> Definition {
    Definition::of_pod(SeriesKind::PressureCpuSome, &pod.into(), SECOND)
}

fn backlog(pod: &str) -> Definition {
    Definition::of_port(
        SeriesKind::AcceptBacklog,
        &pod.into(),
        80,
        Duration::from_millis(100),
    )
}

fn streaming() -> Table {
    let mut table = Table::default();
    table.start_stream();
    let (replay, more) = table.replay(0, 100, at(0.0));
    assert!(replay.last && more.is_none() && replay.series.is_empty());
    table
}

#[test]
fn a_counter_is_defined_once_and_sent_when_it_changes() {
    let mut table = streaming();
    let id = table.add(cpu("a"), 100, at(1.0));
    let changes = table.take_changes(at(1.5));
    assert_eq!(changes.defined.len(), 1);
    assert_eq!(changes.defined[0].pod_uid, "a");
    assert_eq!(changes.defined[0].interval_ms, 1000);
    assert_eq!(
        changes.counters,
        [node::CounterPoint {
            series: id,
            age_us: 500_000,
            value: 100,
            unchanged_us: 0
        }]
    );

    table.record(id, 100, at(2.0));
    assert!(!table.has_changes());
    table.record(id, 130, at(3.0));
    let changes = table.take_changes(at(3.0));
    assert!(changes.defined.is_empty());
    // The previous value was last read a second earlier.
    assert_eq!(
        changes.counters,
        [node::CounterPoint {
            series: id,
            age_us: 0,
            value: 130,
            unchanged_us: 1_000_000
        }]
    );
    table.record(id, 140, at(4.0));
    assert_eq!(table.take_changes(at(4.0)).counters[0].unchanged_us, 0);
}

#[test]
fn unchanged_time_refers_to_the_last_point_that_was_sent() {
    let mut table = streaming();
    let id = table.add(cpu("a"), 1, at(1.0));
    table.take_changes(at(1.0));
    table.record(id, 1, at(2.0));
    table.record(id, 5, at(3.0));
    table.record(id, 5, at(4.0));
    table.record(id, 9, at(5.0));
    // The last point that was sent is 1, and the counter was 1 until 2 s.
    let changes = table.take_changes(at(5.0));
    assert_eq!(
        changes.counters,
        [node::CounterPoint {
            series: id,
            age_us: 0,
            value: 9,
            unchanged_us: 3_000_000
        }]
    );
}

#[test]
fn a_counter_that_goes_backwards_is_dropped_and_counted() {
    let mut table = streaming();
    let id = table.add(cpu("a"), 100, at(1.0));
    table.take_changes(at(1.0));
    table.record(id, 50, at(2.0));
    assert!(!table.has_changes());
    assert_eq!(table.dropped_readings(), 1);
    table.record(id, 110, at(3.0));
    assert_eq!(table.take_changes(at(3.0)).counters[0].value, 110);
}

#[test]
fn a_gauge_is_sent_as_its_integral_and_its_last_value() {
    let mut table = streaming();
    let id = table.add(backlog("a"), 0, at(1.0));
    table.take_changes(at(1.0));
    table.record(id, 10, at(2.0)); // was 0 for 1 s
    table.record(id, 4, at(2.5)); // was 10 for 0.5 s
    let changes = table.take_changes(at(2.5));
    assert_eq!(
        changes.gauges,
        [node::GaugePoint {
            series: id,
            age_us: 0,
            integral: 5.0,
            last: 4,
            recent_peak: 0
        }]
    );
    table.record(id, 4, at(3.0));
    assert!(!table.has_changes(), "an unchanged gauge is not sent");
    table.record(id, 0, at(4.0)); // was 4 for 1.5 s
    let changes = table.take_changes(at(4.0));
    assert_eq!(
        changes.gauges,
        [node::GaugePoint {
            series: id,
            age_us: 0,
            integral: 11.0,
            last: 0,
            recent_peak: 0
        }]
    );
}

#[test]
fn an_id_is_reused_only_after_its_removal_was_sent() {
    let mut table = streaming();
    let a = table.add(cpu("a"), 1, at(1.0));
    table.take_changes(at(1.0));
    table.remove(a);
    let b = table.add(cpu("b"), 1, at(1.0));
    assert_ne!(a, b);
    assert_eq!(table.take_changes(at(1.0)).removed, [a]);
    assert_eq!(table.add(cpu("c"), 1, at(1.0)), a);
    assert_eq!(table.len(), 2);
}

#[test]
fn a_series_that_was_never_sent_is_removed_silently() {
    let mut table = streaming();
    let a = table.add(cpu("a"), 1, at(1.0));
    table.remove(a);
    assert!(!table.has_changes());
    let b = table.add(cpu("b"), 7, at(1.0));
    assert_eq!(a, b);
    let changes = table.take_changes(at(1.0));
    assert_eq!(
        (
            changes.removed.len(),
            changes.defined.len(),
            changes.counters[0].value
        ),
        (0, 1, 7)
    );
}

#[test]
fn without_a_stream_changes_do_not_accumulate() {
    let mut table = Table::default();
    for round in 0..1_000 {
        let id = table.add(cpu("a"), round, at(round as f64));
        table.record(id, round + 1, at(round as f64 + 0.5));
        table.remove(id);
    }
    assert_eq!(
        (
            table.series.len(),
            table.changed.capacity(),
            table.removed.capacity()
        ),
        (1, 0, 0)
    );
}

#[test]
fn a_new_stream_receives_the_history_and_then_changes() {
    let mut table = Table::default();
    let counter = table.add(cpu("a"), 0, at(0.0));
    let gauge = table.add(backlog("a"), 3, at(0.0));
    for second in 1..=5 {
        table.record(counter, second * 10, at(second as f64));
        table.record(gauge, 3, at(second as f64));
    }
    table.record(counter, 50, at(6.0));
    table.start_stream();
    let (first, more) = table.replay(0, 1, at(6.5));
    assert!(!first.last);
    let (second, end) = table.replay(more.unwrap(), 1, at(6.5));
    assert!(second.last && end.is_none());

    let history = &first.series[0];
    assert_eq!(first.defined[0].id, counter);
    assert_eq!(history.values, [0, 10, 20, 30, 40, 50, 50]);
    assert_eq!(history.ages_us.last(), Some(&500_000));
    assert!(history.ages_us.is_sorted_by(|a, b| a > b) && history.integrals.is_empty());

    let history = &second.series[0];
    assert_eq!((history.series, &history.values), (gauge, &vec![3, 3]));
    assert_eq!(history.integrals, [0.0, 15.0]);

    assert!(!table.has_changes());
    table.record(counter, 60, at(7.0));
    let changes = table.take_changes(at(7.0));
    assert!(changes.defined.is_empty(), "defined by the replay");
    assert_eq!(changes.counters[0].unchanged_us, 0);
}

#[test]
fn a_changed_interval_is_sent_without_a_point() {
    let mut table = streaming();
    let id = table.add(cpu("a"), 1, at(1.0));
    table.take_changes(at(1.0));
    table.set_interval(id, SECOND);
    assert!(!table.has_changes());
    table.set_interval(id, Duration::from_secs(10));
    let changes = table.take_changes(at(2.0));
    assert_eq!(
        (changes.defined[0].interval_ms, changes.counters.len()),
        (10_000, 0)
    );
}

#[test]
fn a_removal_is_sent_even_if_the_interval_has_just_changed() {
    let mut table = streaming();
    let a = table.add(cpu("a"), 1, at(1.0));
    table.take_changes(at(1.0));
    table.set_interval(a, Duration::from_secs(10));
    table.remove(a);
    assert_ne!(table.add(cpu("b"), 1, at(2.0)), a);
    assert_eq!(table.take_changes(at(2.0)).removed, [a]);
}

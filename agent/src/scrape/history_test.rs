use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn at(second: u32) -> BootTime {
    BootTime::default() + SECOND * second
}

fn key(namespace: &str) -> DirectiveKey {
    DirectiveKey {
        pod: namespace.into(),
        id: 1,
    }
}

fn direct(histories: &mut Histories, namespaces: &[&str], span: u32, now: u32) {
    let retention = |namespace: &&str| Retention {
        key: key(namespace),
        namespace: (*namespace).into(),
        address: None,
        span: SECOND * span,
    };
    histories.set_directives(namespaces.iter().map(retention).collect(), at(now));
}

fn push(histories: &mut Histories, namespace: &str, second: u32, series: u64) -> u64 {
    let named = |name| ScrapedSeries {
        name,
        ..ScrapedSeries::default()
    };
    let values = vec![second.into(); series as usize];
    let outcome = Ok(((0..series).map(named).collect(), values));
    histories.push(&key(namespace), at(second), SECOND, outcome)
}

/// Takes all messages. Returns the second of each result, and whether it has `same_series`.
fn drain(histories: &mut Histories, now: u32) -> Vec<(u64, bool)> {
    let mut all = Vec::new();
    while histories.has_unsent() {
        all.extend(histories.take_message(at(now)));
    }
    let summary = |scrape: &Scrape| (scrape.boottime_ms / 1_000, scrape.same_series);
    all.iter().map(summary).collect()
}

#[test]
fn series_are_sent_when_they_change_and_before_the_leader_may_forget_them() {
    let mut histories = Histories::default();
    direct(&mut histories, &["a"], 600, 0);
    push(&mut histories, "a", 1, 2);
    histories.push(&key("a"), at(2), SECOND, Err("refused".into()));
    for (second, series) in [(3, 2), (4, 3), (5, 3), (66, 3)] {
        push(&mut histories, "a", second, series);
    }
    let expected = [
        (1, false),
        (2, false),
        (3, true),
        (4, false),
        (5, true),
        (66, false),
    ];
    assert_eq!(drain(&mut histories, 66), expected);
    push(&mut histories, "a", 67, 3);
    assert_eq!(
        drain(&mut histories, 130),
        [(67, false)],
        "the queue was full"
    );
}

#[test]
fn a_new_stream_gets_the_span_and_one_result_before_it() {
    let mut histories = Histories::default();
    direct(&mut histories, &["a"], 3, 0);
    for second in [2, 4, 6, 8, 10] {
        push(&mut histories, "a", second, 1);
        assert_eq!(drain(&mut histories, second), [(second.into(), second > 2)]);
    }
    histories.rewind(|_| false);
    assert_eq!(
        drain(&mut histories, 10),
        [(6, false), (8, true), (10, true)]
    );
}

#[test]
fn the_results_of_a_withdrawn_directive_are_kept_for_30_seconds() {
    let mut histories = Histories::default();
    direct(&mut histories, &["a"], 600, 0);
    push(&mut histories, "a", 1, 1);
    assert_eq!(drain(&mut histories, 1), [(1, false)]);
    direct(&mut histories, &[], 600, 2);
    histories.expire(at(31));
    assert_eq!(drain(&mut histories, 31), []);
    direct(&mut histories, &["a"], 600, 31);
    assert_eq!(drain(&mut histories, 31), [(1, false)]);
    direct(&mut histories, &[], 600, 32);
    histories.expire(at(62));
    assert!(histories.is_empty() && histories.bytes() == 0);
}

#[test]
fn a_namespace_that_fills_the_memory_neither_evicts_nor_delays_another() {
    let mut histories = Histories::default();
    direct(&mut histories, &["greedy", "modest"], 600, 0);
    let mut dropped = 0;
    for second in 1..=300 {
        // The list changes each time.
        dropped += push(
            &mut histories,
            "greedy",
            second,
            1_000 - u64::from(second % 2),
        );
        dropped += push(&mut histories, "modest", second, 2);
        assert!(histories.bytes() <= MAX_MEMORY);
    }
    assert!(dropped > 0);
    let first = histories.take_message(at(300));
    assert!(first.len() >= 300 && first[..300].iter().all(|scrape| scrape.pod_uid == "modest"));
    assert!(first.iter().map(Scrape::encoded_len).sum::<usize>() < 2 * MESSAGE_BYTES);
    let rest = drain(&mut histories, 300);
    assert!(rest.is_sorted() && rest.last() == Some(&(300, false)));
}

#[test]
fn a_result_that_does_not_fit_becomes_a_problem() {
    let mut histories = Histories::default();
    direct(&mut histories, &["a"], 600, 0);
    assert_eq!(push(&mut histories, "a", 1, 200_000), 1);
    assert_eq!(histories.take_message(at(1))[0].problem, NO_MEMORY);
}

#[test]
fn results_from_another_address_are_not_replayed() {
    let mut histories = Histories::default();
    for (second, host) in [(1, 1), (2, 2), (3, 2)] {
        let retention = Retention {
            key: key("a"),
            namespace: "a".into(),
            address: Some([10, 0, 0, host].into()),
            span: SECOND * 600,
        };
        histories.set_directives(vec![retention], at(second));
        push(&mut histories, "a", second, 1);
    }
    assert_eq!(drain(&mut histories, 3), [(2, false), (3, true)]);
}

#[test]
fn a_changed_list_counts_as_sent_bytes_and_waits_for_smaller_results() {
    let mut histories = Histories::default();
    direct(&mut histories, &["wordy", "modest"], 600, 0);
    let series = |letter: &str| {
        let labels = vec![letter.repeat(256); 8];
        vec![
            ScrapedSeries {
                labels,
                ..ScrapedSeries::default()
            };
            20
        ]
    };
    histories.push(
        &key("wordy"),
        at(1),
        SECOND,
        Ok((series("a"), vec![0.0; 20])),
    );
    assert!(histories.size_in_stream(&key("wordy"), &series("a")) < 300);
    assert!(histories.size_in_stream(&key("wordy"), &series("b")) > 40_000);
    push(&mut histories, "modest", 2, 100);
    assert_eq!(histories.take_message(at(2))[0].pod_uid, "modest");
}

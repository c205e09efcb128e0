use std::ops::Range;
use std::time::Duration;

use neap_units::Timestamp;
use proptest::prelude::*;
use serde_json::json;

use super::peaks::MAX_PODS;
use super::{ContainerHistory, DEFAULT_POD_FLOOR, Usage, container_floor};
use crate::rule::Recommended;
use crate::{PerResource, Recommendation, Resource};

const MINUTE: Duration = Duration::from_secs(60);
const DAY: i64 = 1440;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

fn at(minute: i64) -> Timestamp {
    Timestamp::from_millis(1_800_000_000_000 + minute * 60_000)
}

fn feed(history: &mut ContainerHistory, minutes: Range<i64>, cpu: u64, memory: u64) {
    for minute in minutes {
        history.add_cpu(at(minute), cpu, MINUTE);
        history.add_memory(1, at(minute), memory, MINUTE);
    }
}

fn steady(minutes: Range<i64>, cpu: u64, memory: u64) -> ContainerHistory {
    let mut history = ContainerHistory::default();
    feed(&mut history, minutes, cpu, memory);
    history
}

fn recommended(history: &ContainerHistory, resource: Resource) -> Recommendation {
    history.recommend(PerResource::default())[resource].unwrap()
}

fn targets(history: &ContainerHistory) -> [u64; 2] {
    Resource::ALL.map(|resource| recommended(history, resource).target)
}

fn targets_of(cpu: u64, memory: u64) -> [u64; 2] {
    targets(&steady(0..1, cpu, memory))
}

fn copy(history: &ContainerHistory) -> ContainerHistory {
    postcard::from_bytes(&postcard::to_vec(history).unwrap()).unwrap()
}

#[test]
fn steady_usage_gives_the_numbers_of_the_vpa() {
    assert_eq!(targets_of(500, GIB), [587, 1_238_659_775]);
    for (minutes, bounds) in [
        (0, (0, 100_000_000_000_000)),
        (60, (559, 14_675)),
        (DAY, (585, 1174)),
    ] {
        let cpu = recommended(&steady(0..minutes + 1, 500, GIB), Resource::Cpu);
        assert_eq!((cpu.lower_bound, cpu.upper_bound), bounds);
    }
}

#[test]
fn idle_gets_the_floor_and_missing_gets_nothing() {
    let mut history = ContainerHistory::default();
    history.add_cpu(at(0), 0, MINUTE);
    let both = history.recommend(container_floor(DEFAULT_POD_FLOOR, 2));
    assert_eq!((both.cpu.unwrap().target, both.memory), (12, None));
    assert_eq!(history.memory_peak(), None);
}

#[test]
fn one_peak_counts_for_days_and_then_fades() {
    let mut history = steady(0..1, 100, 2 * GIB);
    feed(&mut history, 1..3 * DAY, 100, GIB);
    assert_eq!(targets(&history), targets_of(100, 2 * GIB));
    feed(&mut history, 3 * DAY..8 * DAY, 100, GIB);
    assert_eq!(targets(&history), targets_of(100, GIB));
    assert_eq!(history.memory_peak(), Some(2 * GIB));
    feed(&mut history, 8 * DAY..35 * DAY, 100, GIB);
    assert_eq!(history.memory_peak(), Some(GIB));
    assert_eq!(history.distribution(Resource::Memory).len(), 1);
    assert!(history.bytes() < 2048, "{}", history.bytes());
}

#[test]
fn samples_weigh_as_much_as_their_time() {
    let mut history = steady(0..60, 100, GIB);
    let second = Duration::from_secs(1);
    for n in 1..=120 {
        history.add_cpu(at(59) + n * second, 900, second);
    }
    assert_eq!(targets(&history), targets_of(100, GIB));
    assert_eq!(history.covered(Resource::Cpu), 62 * MINUTE);
}

#[test]
fn neither_gaps_nor_replicas_add_covered_time() {
    let mut history = steady(0..10, 100, GIB);
    feed(&mut history, 0..10, 300, GIB);
    history.merge(&steady(0..10, 200, GIB));
    feed(&mut history, 30..35, 100, GIB);
    assert_eq!(history.evidence().covered_seconds, 15 * 60);
    let points = history.timeline().points;
    assert_eq!((points.len(), points[10].at), (15, at(30)));
    assert_eq!(
        points[0].usage.cpu,
        Some(Usage {
            mean: 200,
            peak: 300
        })
    );
}

#[test]
fn a_kill_counts_once_and_bumps_do_not_compound() {
    for (used, request, needed) in [(50, 64, 164), (1000, 64, 1200), (50, 2000, 2400)] {
        let mut history = steady(0..10, 100, used * MIB);
        for minute in 10..15 {
            assert!(history.add_oom_kill(1, at(minute), request * MIB));
            history = copy(&history);
            assert!(!history.add_oom_kill(1, at(minute), needed * MIB));
        }
        assert_eq!(targets(&history), targets_of(100, needed * MIB));
        for minute in 15..2 * DAY {
            feed(&mut history, minute..minute + 1, 100, used * MIB);
            assert!(!history.add_oom_kill(1, at(14), needed * MIB));
        }
        assert_eq!(history.evidence().oom_kills, 5);
    }
}

#[test]
fn a_kill_dated_in_the_future_does_not_hide_usage() {
    for samples in [0, 10] {
        let mut history = steady(0..samples, 100, MIB);
        assert!(history.add_oom_kill(2, at(900 * DAY), MIB));
        feed(&mut history, 10..20, 100, GIB);
        assert_eq!(targets(&history), targets_of(100, GIB));
        assert_eq!(history.memory_peak(), Some(GIB));
    }
}

#[test]
fn outages_and_clock_jumps_lose_nothing() {
    for start in [-9000 * DAY, 0, 8 * DAY, 9000 * DAY] {
        let mut history = steady(0..DAY, 500, GIB);
        feed(&mut history, start..start + 300, 10, MIB);
        assert_eq!(targets(&history), targets_of(500, GIB), "{start}");
        assert_eq!(history.memory_peak(), Some(GIB));
        assert_eq!(history.last_sample(), Some(at(start + 299)));
        feed(&mut history, start + 300..start + 5 * DAY, 10, MIB);
        assert_eq!(targets(&history), targets_of(10, MIB), "{start}");
    }
}

#[test]
fn time_before_a_gap_of_eight_days_is_not_covered() {
    for (start, minutes) in [(-30 * DAY, 69), (7 * DAY, 70), (30 * DAY, 9)] {
        let mut history = steady(0..60, 500, GIB);
        feed(&mut history, start..start + 10, 10, MIB);
        assert_eq!(history.evidence().covered_seconds, minutes * 60, "{start}");
    }
}

#[test]
fn time_whose_peaks_have_left_the_timeline_is_not_covered_after_a_gap() {
    let mut history = steady(0..5 * DAY + 1, 500, GIB);
    feed(&mut history, 12 * DAY..12 * DAY + 10, 10, MIB);
    assert_eq!(history.evidence().covered_seconds, 86_400 + 600);
}

#[test]
fn a_short_time_between_two_gaps_does_not_keep_what_was_covered_before() {
    let mut history = steady(0..5 * DAY, 500, GIB);
    feed(&mut history, 11 * DAY..11 * DAY + 10, 10, MIB);
    let after_gap = history.last_sample().unwrap() + Duration::from_hours(6 * 24);
    let recommended = Recommended::new("app", &history, PerResource::default(), after_gap);
    assert!(recommended.unwrap().history < Duration::from_hours(9));
    feed(&mut history, 17 * DAY..17 * DAY + 10, 10, MIB);
    assert!(history.evidence().covered_seconds < 9 * 3_600);
}

#[test]
fn the_time_between_merged_histories_is_a_gap() {
    for (start, covered_days) in [(8 * DAY, 3), (10 * DAY, 1), (30 * DAY, 0)] {
        let past = steady(0..3 * DAY + 1, 500, GIB);
        let recent = steady(start..start + 300, 10, MIB);
        for (own, other) in [(&past, &recent), (&recent, &past)] {
            let mut merged = own.clone();
            merged.merge(other);
            assert_eq!(targets(&merged), targets_of(500, GIB), "{start}");
            let covered = merged.evidence().covered_seconds;
            assert_eq!(covered / 86_400, covered_days, "{start}");
        }
    }
}

#[test]
fn an_outdated_copy_of_a_history_does_not_restore_its_covered_time() {
    let outdated = steady(0..3 * DAY, 500, GIB);
    let mut history = outdated.clone();
    feed(&mut history, 13 * DAY..13 * DAY + 10, 10, MIB);
    let before = history.evidence().covered_seconds;
    history.merge(&outdated);
    assert_eq!(history.evidence().covered_seconds, before);
}

#[test]
fn an_import_gives_what_measuring_would_have() {
    let past = steady(0..2 * DAY, 700, 2 * GIB);
    let (mut measured, mut imported) = (past.clone(), ContainerHistory::default());
    for history in [&mut measured, &mut imported] {
        feed(history, 2 * DAY..4 * DAY, 100, GIB);
    }
    imported.import(&past);
    assert_eq!(
        imported.recommend(DEFAULT_POD_FLOOR),
        measured.recommend(DEFAULT_POD_FLOOR)
    );
    assert_eq!(imported.timeline(), measured.timeline());
    let evidence = imported.evidence();
    assert_eq!(
        (evidence.covered_seconds, evidence.imported_seconds),
        (4 * 86_400, 2 * 86_400)
    );
}

#[test]
fn pods_beyond_the_limit_share_peaks_and_gone_pods_are_forgotten() {
    let mut history = ContainerHistory::default();
    for pod in 0..2 * MAX_PODS as u64 {
        history.add_memory(pod, at(0), MIB, MINUTE);
    }
    history.add_memory(u64::MAX, at(0), GIB, MINUTE);
    assert!(history.bytes() < 260 << 10);
    assert!(history.is_at_pod_limit());
    feed(&mut history, 0..DAY + 180, 100, MIB);
    assert!(history.bytes() < 4096);
    assert!(!history.is_at_pod_limit());
    assert!(history.distribution(Resource::Memory)[1].to > GIB);
}

#[test]
fn broken_invariants_are_refused() {
    let mut history = steady(0..10, 100, GIB);
    history.add_memory(2, at(9), GIB, MINUTE);
    for (path, value, expected) in [
        ("/cpu/first", 176, "a histogram has too many buckets"),
        (
            "/cpu/weights/0",
            -1,
            "a histogram has a weight out of range",
        ),
        (
            "/memory/closed/first",
            999,
            "a histogram has too many buckets",
        ),
        (
            "/memory/open/0/pod",
            2,
            "the pods of a history are out of order",
        ),
        (
            "/steps/doublings",
            64,
            "the steps of a timeline are out of range",
        ),
    ] {
        let mut stored = json!(history);
        *stored.pointer_mut(path).unwrap() = json!(value);
        let error = serde_json::from_value::<ContainerHistory>(stored).unwrap_err();
        assert_eq!(error.to_string(), expected);
    }
}

fn any_history() -> impl Strategy<Value = ContainerHistory> {
    let time = prop_oneof![
        8 => (0..10 * DAY).prop_map(at),
        1 => any::<i64>().prop_map(Timestamp::from_millis),
        1 => prop::sample::select(vec![Timestamp::MIN, Timestamp::MAX]),
    ];
    let amount = || (any::<u64>(), 0..64).prop_map(|(bits, drop)| bits >> drop);
    let sample = (
        0..3,
        0..4u64,
        time,
        amount(),
        amount().prop_map(Duration::from_secs),
    );
    prop::collection::vec(sample, 0..20).prop_map(|samples| {
        let mut history = ContainerHistory::default();
        for (kind, pod, at, amount, over) in samples {
            match kind {
                0 => history.add_cpu(at, amount, over),
                1 => history.add_memory(pod, at, amount, over),
                _ => _ = history.add_oom_kill(pod, at, amount),
            }
        }
        history
    })
}

fn assert_usable(mut history: ContainerHistory) {
    feed(&mut history, 0..2, 100, GIB);
    let both = history.recommend(DEFAULT_POD_FLOOR);
    for one in both.cpu.into_iter().chain(both.memory) {
        assert!([one.lower_bound, one.target, one.upper_bound].is_sorted());
    }
    assert!(copy(&history).timeline().points.len() <= 48);
}

proptest! {
    #[test]
    fn any_samples_can_be_merged_and_stored(mut history in any_history(), other in any_history()) {
        history.import(&other);
        prop_assert_eq!(&copy(&history), &history);
        assert_usable(history);
    }

    #[test]
    fn damaged_bytes_are_refused_or_usable(history in any_history(), place: prop::sample::Index, byte: u8) {
        let mut bytes = postcard::to_vec(&history).unwrap();
        *place.get_mut(&mut bytes) = byte;
        if let Ok(history) = postcard::from_bytes(&bytes) {
            assert_usable(history);
        }
    }
}

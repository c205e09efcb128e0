//! Comparison of schedules with recorded results of `robfig/cron/v3` v3.0.1 (Go), and with the crate `croner` where both
//! libraries have the same semantics.
//!
//! Each line of `data/cron_robfig.jsonl.gz` is one schedule: its text, whether descriptors are allowed, and either an error
//! or the times that follow `from` in `zone`. An empty time means that there is none.

use std::io::Read;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use neap_triggers::cron::Schedule;
use proptest::prelude::*;

#[derive(serde::Deserialize)]
struct Record {
    spec: String,
    #[serde(default)]
    descriptors: bool,
    #[serde(default)]
    error: bool,
    #[serde(default)]
    zone: String,
    #[serde(default)]
    from: String,
    #[serde(default)]
    next: Vec<String>,
}

#[test]
fn schedules_equal_those_of_robfig_cron() {
    let mut text = String::new();
    flate2::read::GzDecoder::new(&include_bytes!("../data/cron_robfig.jsonl.gz")[..])
        .read_to_string(&mut text)
        .expect("gzip");
    let (mut count, mut differences) = (0, Vec::new());
    for line in text.lines() {
        let record: Record = serde_json::from_str(line).expect(line);
        count += 1;
        if let Err(reason) = check(&record) {
            differences.push(format!("{line}\n  {reason}"));
        }
    }
    println!("{count} schedules");
    assert!(count > 1500, "{count}");
    assert!(
        differences.is_empty(),
        "{} of {count} differ:\n{}",
        differences.len(),
        differences
            .iter()
            .take(20)
            .cloned()
            .collect::<Vec<_>>()
            .join("\n")
    );
}

fn check(record: &Record) -> Result<(), String> {
    let parsed = Schedule::parse_fields(&record.spec);
    if record.descriptors {
        return match parsed {
            Ok(_) => Err("accepted; KEDA allows no descriptors".to_owned()),
            Err(_) => Ok(()),
        };
    }
    let schedule = match parsed {
        Ok(_) if record.error => return Err("accepted; refused by Go".to_owned()),
        Err(error) if !record.error => return Err(format!("refused ({error}); accepted by Go")),
        Err(_) => return Ok(()),
        Ok(schedule) => schedule,
    };
    let zone = TimeZone::get(&record.zone).expect("zone");
    let mut at: Timestamp = record.from.parse().expect("from");
    for expected in &record.next {
        let next = schedule.next(at, &zone);
        let expected = if expected.is_empty() {
            None
        } else {
            Some(expected.parse::<Timestamp>().expect("next"))
        };
        if next != expected {
            return Err(format!("after {at}: {next:?}; {expected:?} in Go"));
        }
        at = next.unwrap_or(at);
    }
    Ok(())
}

/// Generates a field with syntax that both libraries interpret equally.
fn field(low: u32, high: u32) -> impl Strategy<Value = String> {
    prop_oneof![
        Just("*".to_owned()),
        (low..=high).prop_map(|value| value.to_string()),
        (low..=high, low..=high).prop_map(|(a, b)| format!("{}-{}", a.min(b), a.max(b))),
        (2..=high).prop_map(|step| format!("*/{step}")),
        proptest::collection::vec(low..=high, 1..4).prop_map(|values| values
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(",")),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn schedules_equal_those_of_croner_without_clock_changes(
        minute in field(0, 59),
        hour in field(0, 23),
        day in prop_oneof![Just("*".to_owned()), (1..=28_u32).prop_map(|day| day.to_string())],
        month in field(1, 12),
        // Only one day field is restricted, because the libraries combine two of them differently.
        weekday in prop_oneof![Just("*".to_owned()), (0..=6_u32).prop_map(|day| day.to_string())],
        second in 1_600_000_000_i64..1_900_000_000,
    ) {
        let weekday = if day == "*" { weekday } else { "*".to_owned() };
        let spec = format!("{minute} {hour} {day} {month} {weekday}");
        let from = Timestamp::from_second(second).expect("in range");
        let ours = Schedule::parse_fields(&spec).expect(&spec).next(from, &TimeZone::UTC).expect("within five years");
        let croner: croner::Cron = spec.parse().expect(&spec);
        let theirs = croner.find_next_occurrence(&from.to_zoned(TimeZone::UTC), false).expect(&spec);
        prop_assert_eq!(ours, theirs.timestamp(), "{}", spec);
    }

    #[test]
    fn the_next_time_is_later_and_parsing_never_panics(text in "[-0-9*/,? A-Za-z@=]{0,24}", second in -1_000_000_000_i64..4_000_000_000) {
        if let Ok(schedule) = Schedule::parse_fields(&text) {
            let from = Timestamp::from_second(second).expect("in range");
            for zone in ["Pacific/Apia", "Europe/Berlin"] {
                let next = schedule.next(from, &TimeZone::get(zone).expect("zone"));
                prop_assert!(next.is_none_or(|next| next > from));
            }
        }
    }
}

#[test]
fn the_search_ends_if_a_time_zone_skipped_a_day() {
    let zone = TimeZone::get("Pacific/Apia").expect("zone");
    let from: Timestamp = "2011-12-29T00:00:00Z".parse().expect("instant");
    let schedule = Schedule::parse_fields("30 0 * * 0").expect("valid");
    assert_eq!(
        schedule.next(from, &zone),
        Some("2011-12-31T10:30:00Z".parse().expect("instant")),
        "Sunday, 1 January 2012"
    );
}

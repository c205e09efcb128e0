//! Output of the results as tables, JSON or CSV.

use std::io::{self, Write};
use std::time::Duration;

use neap_units::Timestamp;
use serde::Serialize;

use super::drive::{Change, Outcome, Track};
use super::forecast::ForecastCost;
use super::summary::Summary;
use crate::duration;
use crate::load::Load;
use crate::table::Table;

/// If there are more changes than this, they are summarized by period.
const MAX_LISTED_CHANGES: usize = 40;
/// Number of periods.
const PERIODS: i64 = 24;

/// The result of simulating one object.
pub(super) struct SimulationResult {
    pub(super) label: String,
    pub(super) outcome: Outcome,
    /// Empty without `--forecast`.
    pub(super) forecasts: Vec<ForecastCost>,
}

/// Writes tables.
pub(super) fn text(
    results: &[SimulationResult],
    load: &Load,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut table = Table::new();
    let head = std::iter::once(String::new());
    table.row(head.chain(results.iter().map(|result| result.label.clone())));
    let summaries: Vec<&Summary> = results
        .iter()
        .map(|result| &result.outcome.summary)
        .collect();
    type Format = fn(&Summary) -> String;
    let rows: [(&str, Format); 10] = [
        ("time simulated", |f| span(f.seconds)),
        ("replicas, min / mean / max", |f| {
            format!("{} / {:.2} / {}", f.least, f.mean, f.most)
        }),
        ("replica-seconds", |f| count(Some(f.replica_seconds))),
        ("  more than needed", |f| count(f.surplus_replica_seconds)),
        ("time under-provisioned", |f| {
            share(f.under_provisioned_seconds, f.seconds)
        }),
        ("  replica-seconds missing", |f| {
            count(f.missing_replica_seconds)
        }),
        ("changes, up / down", |f| {
            format!("{} / {}", f.changes_up, f.changes_down)
        }),
        ("time at zero", |f| share(Some(f.zero_seconds), f.seconds)),
        ("time at the maximum", |f| {
            share(Some(f.at_max_seconds), f.seconds)
        }),
        ("decisions", |f| f.decisions.to_string()),
    ];
    for (name, format) in rows {
        table.row(
            std::iter::once(name.to_owned()).chain(summaries.iter().map(|summary| format(summary))),
        );
    }
    table.write(out)?;
    for result in results {
        writeln!(out, "\n{}", result.label)?;
        if !result.forecasts.is_empty() {
            write_forecasts(&result.forecasts, out)?;
        } else if result.outcome.changes.len() <= MAX_LISTED_CHANGES {
            write_changes(&result.outcome, load, out)?;
        } else {
            write_periods(&result.outcome, load, out)?;
        }
    }
    Ok(())
}

fn write_forecasts(forecasts: &[ForecastCost], out: &mut dyn Write) -> io::Result<()> {
    let mut table = Table::new();
    table.row(["FORECAST", "POD-SECONDS WITHOUT A NODE", "OF UNUSED ROOM"]);
    for cost in forecasts {
        table.row([
            cost.forecast.to_owned(),
            cost.waiting_pod_seconds.to_string(),
            cost.unused_pod_seconds.to_string(),
        ]);
    }
    table.write(out)
}

fn write_changes(outcome: &Outcome, load: &Load, out: &mut dyn Write) -> io::Result<()> {
    let mut table = Table::new();
    table.row(["TIME", "REPLICAS", "NEEDED", "WHY"]);
    if let Some(first) = outcome.track.first() {
        let initial = outcome
            .changes
            .first()
            .map_or(first.replicas, |change| change.from);
        table.row([
            time(load.start(), load),
            initial.to_string(),
            String::new(),
            "at the start".to_owned(),
        ]);
    }
    for change in &outcome.changes {
        let needed = track_at(&outcome.track, change.at).and_then(|track| track.needed);
        table.row([
            time(change.at, load),
            format!("{} -> {}", change.from, change.to),
            needed.map_or_else(|| "-".to_owned(), |needed| needed.to_string()),
            why(change).to_owned(),
        ]);
    }
    table.write(out)
}

fn why(change: &Change) -> &str {
    change.why.as_deref().unwrap_or("set externally")
}

/// Returns the entry that applies at `now`.
fn track_at(track: &[Track], now: Timestamp) -> Option<&Track> {
    let after = track.partition_point(|entry| entry.at <= now);
    track.get(after.checked_sub(1)?)
}

fn write_periods(outcome: &Outcome, load: &Load, out: &mut dyn Write) -> io::Result<()> {
    let (start, end) = (load.start().as_millis(), load.end().as_millis());
    let mut table = Table::new();
    table.row(["FROM", "REPLICAS", "NEEDED", "CHANGES"]);
    for period in 0..PERIODS {
        let edge = |number: i64| Timestamp::from_millis(start + (end - start) / PERIODS * number);
        let (from, to) = (
            edge(period),
            if period + 1 == PERIODS {
                load.end()
            } else {
                edge(period + 1)
            },
        );
        let first = outcome
            .track
            .partition_point(|entry| entry.at <= from)
            .saturating_sub(1);
        let entries = outcome.track[first..]
            .iter()
            .take_while(|entry| entry.at < to);
        let entries: Vec<&Track> = entries.collect();
        let changed = outcome.changes.partition_point(|change| change.at < to)
            - outcome.changes.partition_point(|change| change.at < from);
        table.row([
            time(from, load),
            range(entries.iter().map(|entry| entry.replicas)),
            range(entries.iter().filter_map(|entry| entry.needed)),
            changed.to_string(),
        ]);
    }
    table.write(out)?;
    writeln!(
        out,
        "{} changes; -o json lists all of them with their reasons",
        outcome.changes.len()
    )
}

fn range(values: impl Iterator<Item = i32> + Clone) -> String {
    match (values.clone().min(), values.max()) {
        (Some(least), Some(most)) if least == most => least.to_string(),
        (Some(least), Some(most)) => format!("{least}..{most}"),
        _ => "-".to_owned(),
    }
}

/// Formats a time as a wall-clock time, or as the time from the start.
fn time(at: Timestamp, load: &Load) -> String {
    if load.calendar {
        return wall(at);
    }
    let seconds = at.as_millis().div_euclid(1000);
    let (days, rest) = (seconds / 86_400, seconds % 86_400);
    let clock = format!(
        "{:02}:{:02}:{:02}",
        rest / 3600,
        rest % 3600 / 60,
        rest % 60
    );
    if days > 0 {
        format!("{days}d {clock}")
    } else {
        clock
    }
}

fn wall(at: Timestamp) -> String {
    match jiff::Timestamp::from_millisecond(at.as_millis()) {
        Ok(wall) => wall.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        Err(_) => at.as_millis().to_string(),
    }
}

fn span(seconds: f64) -> String {
    duration::format(Duration::try_from_secs_f64(seconds).unwrap_or_default())
}

fn share(part: Option<f64>, whole: f64) -> String {
    match part {
        Some(part) if whole > 0.0 => format!("{} ({:.1} %)", span(part), part / whole * 100.0),
        _ => "-".to_owned(),
    }
}

fn count(value: Option<f64>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| format!("{value:.0}"))
}

#[derive(Serialize)]
struct Json<'a> {
    simulations: Vec<JsonSimulation<'a>>,
}

#[derive(Serialize)]
struct JsonSimulation<'a> {
    name: &'a str,
    figures: &'a Summary,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    forecasts: &'a [ForecastCost],
    changes: Vec<JsonChange<'a>>,
}

#[derive(Serialize)]
struct JsonChange<'a> {
    /// Wall-clock time, or seconds from the start.
    time: String,
    from: i32,
    to: i32,
    why: &'a str,
}

/// Writes the summary and all changes as JSON.
pub(super) fn json(
    results: &[SimulationResult],
    load: &Load,
    out: &mut dyn Write,
) -> io::Result<()> {
    let simulations = results.iter().map(|result| JsonSimulation {
        name: &result.label,
        figures: &result.outcome.summary,
        forecasts: &result.forecasts,
        changes: result
            .outcome
            .changes
            .iter()
            .map(|change| JsonChange {
                time: machine_time(change.at, load),
                from: change.from,
                to: change.to,
                why: why(change),
            })
            .collect(),
    });
    serde_json::to_writer_pretty(
        &mut *out,
        &Json {
            simulations: simulations.collect(),
        },
    )?;
    writeln!(out)
}

/// Writes replicas, ready and needed pods over time as CSV.
pub(super) fn csv(
    results: &[SimulationResult],
    load: &Load,
    out: &mut dyn Write,
) -> io::Result<()> {
    writeln!(out, "name,time,replicas,ready,needed")?;
    for result in results {
        let name = result.label.replace([',', '"'], " ");
        for entry in &result.outcome.track {
            let needed = entry
                .needed
                .map(|needed| needed.to_string())
                .unwrap_or_default();
            let time = machine_time(entry.at, load);
            writeln!(
                out,
                "{name},{time},{},{},{needed}",
                entry.replicas, entry.ready
            )?;
        }
    }
    Ok(())
}

fn machine_time(at: Timestamp, load: &Load) -> String {
    if load.calendar {
        return match jiff::Timestamp::from_millisecond(at.as_millis()) {
            Ok(wall) => wall.to_string(),
            Err(_) => at.as_millis().to_string(),
        };
    }
    let millis = at.as_millis();
    match millis % 1000 {
        0 => (millis / 1000).to_string(),
        part => format!("{}.{part:03}", millis / 1000),
    }
}

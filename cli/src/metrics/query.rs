//! Reads the sources for the length of a query's window, and prints what the query gives.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use neap_exposition::{Filter, Reader, Scrape, Selected, Selection};
use neap_promql::{PodScrapes, Query};
use neap_triggers::PodMetric;
use serde::Serialize;
use tokio::time::{Instant, MissedTickBehavior};

use super::shown::ShownSeries;
use super::source::{Found, Source};
use crate::duration;
use crate::error::CliError;
use crate::output::{self, Structured};
use crate::table::Table;

const INTERVAL: Duration = Duration::from_secs(1);
/// Scrapes that are so many milliseconds apart have missed one.
const GAP_MS: i64 = 1_900;
/// The work that one evaluation may do. It takes about a second.
const MAX_STEPS: u64 = 100_000_000;

#[derive(Serialize)]
struct Report<'a> {
    query: &'a str,
    pods: Vec<PodReport<'a>>,
    /// The query on all pods that were read.
    result: Vec<ShownSeries>,
    /// Whether all ready pods were read.
    complete: bool,
}

#[derive(Serialize)]
struct PodReport<'a> {
    name: &'a str,
    /// The query on this pod alone.
    result: Vec<ShownSeries>,
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<&'a str>,
}

/// Prints the value of each source and the result. An incomplete result is printed too, and then is an error.
pub(super) async fn run(
    query: &Query,
    found: &Found,
    max_time: Duration,
    format: Option<Structured>,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let filter = Filter::new(query.selection());
    let seconds = usize::try_from(query.longest_window().as_secs()).unwrap_or(usize::MAX);
    let scraper = Scraper {
        filter: Arc::new(filter.map_err(|error| CliError::client(format!("--query: {error}")))?),
        max_series: Selection::MAX_SERIES.min(PodMetric::MAX_VALUES as usize / seconds.max(1)),
        length: reading_time(query, found, max_time)?,
    };
    if !query.is_single() {
        eprintln!(
            "Warning: a trigger needs one series for all pods; put the query in sum(...) or max(...), without by"
        );
    }
    let histories = join_all(found.sources.iter().map(|source| scraper.follow(source))).await;

    let (mut pods, mut read, mut faults) = (Vec::new(), Vec::new(), Vec::new());
    for (source, history) in found.sources.iter().zip(&histories) {
        let (name, namespace) = (source.name.as_str(), source.namespace.as_str());
        let mut result = Vec::new();
        match history {
            Ok(scrapes) => {
                if let Some(doubt) = doubt(query, scrapes) {
                    eprintln!("Warning: {name} {doubt}");
                }
                let pod = PodScrapes {
                    name,
                    namespace,
                    scrapes,
                };
                result = evaluate(query, &[pod])?;
                read.push(pod);
            }
            Err(reason) if source.is_ready || histories.iter().all(Result::is_err) => {
                faults.push(format!("cannot read {name}: {reason}"));
            }
            Err(reason) => eprintln!("Warning: cannot read {name}, which is not ready: {reason}"),
        }
        let problem = history.as_ref().err().map(String::as_str);
        pods.push(PodReport {
            name,
            result,
            problem,
        });
    }
    if read.is_empty() {
        return Err(CliError::Several(faults));
    }
    if found.has_more {
        faults.push("there are more pods than this command reads; select fewer".to_owned());
    }
    let report = Report {
        query: query.text(),
        pods,
        result: evaluate(query, &read)?,
        complete: faults.is_empty(),
    };
    match format {
        Some(format) => output::write(&report, format, out)?,
        None => report.table().write(out)?,
    }
    out.flush()?;
    if faults.is_empty() {
        Ok(())
    } else {
        Err(CliError::Several(faults))
    }
}

/// Returns why a trigger would not take these scrapes as they are.
fn doubt(query: &Query, scrapes: &[Scrape]) -> Option<&'static str> {
    let is_gap = |pair: &[Scrape]| pair[1].at_ms - pair[0].at_ms >= GAP_MS;
    if query.lacks_series(scrapes.last()?) {
        Some("lacks the query's series, so a trigger would count it as unread")
    } else if scrapes.windows(2).any(is_gap) {
        Some("did not answer every second, so a trigger may get other rates")
    } else {
        None
    }
}

/// Returns for how long the sources are read, and tells the user.
fn reading_time(query: &Query, found: &Found, max_time: Duration) -> Result<Duration, CliError> {
    let window = query.longest_window();
    let is_file = found.sources.iter().any(Source::is_file);
    let length = if is_file {
        Duration::ZERO
    } else {
        window.min(max_time)
    };
    if length < INTERVAL && query.shortest_rate_window().is_some() {
        let remedy = if is_file {
            "a file has one; use a pod or --url"
        } else {
            "--max-time must be at least 1s"
        };
        return Err(CliError::client(format!(
            "the query needs two readings, so {remedy}"
        )));
    }
    if !length.is_zero() {
        eprintln!(
            "Reading every second for {}, to fill the query's window.",
            duration::format(length)
        );
    }
    if length < window {
        eprintln!(
            "Warning: the readings cover {} of the window of {}, so a trigger may get another value",
            duration::format(length),
            duration::format(window)
        );
    }
    Ok(length)
}

struct Scraper {
    filter: Arc<Filter>,
    max_series: usize,
    length: Duration,
}

impl Scraper {
    /// Returns the scrapes of a source, or why its first or its last one failed.
    async fn follow(&self, source: &Source) -> Result<Vec<Scrape>, String> {
        let start = Instant::now();
        let mut ticks = tokio::time::interval_at(start, INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut scrapes: Vec<Scrape> = Vec::new();
        loop {
            ticks.tick().await;
            let is_last = start.elapsed() >= self.length;
            match source.read().await.and_then(|text| self.select(&text)) {
                Ok(Selected { series, values }) => {
                    let same = scrapes.last().filter(|last| *last.series == *series);
                    scrapes.push(Scrape {
                        at_ms: i64::try_from(start.elapsed().as_millis()).unwrap_or(i64::MAX),
                        series: same.map_or_else(|| series.into(), |last| last.series.clone()),
                        values: values.into(),
                    });
                }
                // Nobody should wait for a whole window to learn that the port is wrong.
                Err(reason) if is_last || scrapes.is_empty() => return Err(reason),
                Err(_) => {}
            }
            if is_last {
                return Ok(scrapes);
            }
        }
    }

    fn select(&self, text: &[u8]) -> Result<Selected, String> {
        let mut reader = Reader::new(vec![(self.filter.clone(), self.max_series)]);
        let results = reader.feed(text).and_then(|()| reader.finish());
        let selected = results.map_err(|error| error.to_string())?.pop();
        selected.and_then(Result::ok).ok_or_else(|| {
            format!(
                "the query selects more than {} series; add matchers, or shorten the window",
                self.max_series
            )
        })
    }
}

fn evaluate(query: &Query, pods: &[PodScrapes<'_>]) -> Result<Vec<ShownSeries>, CliError> {
    let mut steps = MAX_STEPS;
    let elements = query.evaluate(pods, &mut steps);
    let mut elements = elements.map_err(|error| CliError::client(format!("--query: {error}")))?;
    elements.sort_by(|first, second| first.labels.cmp(&second.labels));
    let shown = elements
        .iter()
        .map(|element| ShownSeries::new(&element.labels, element.value));
    Ok(shown.collect())
}

impl Report<'_> {
    fn table(&self) -> Table {
        let total = if self.complete {
            "(all)"
        } else {
            "(incomplete)"
        };
        let pods = self.pods.iter();
        let rows = pods
            .map(|pod| (pod.name, &pod.result, pod.problem.is_none()))
            .chain([(total, &self.result, true)]);
        let has_labels = rows
            .clone()
            .flat_map(|(_, result, _)| result)
            .any(|series| !series.labels.is_empty());
        let mut table = Table::new();
        table.row(["POD", "VALUE", if has_labels { "LABELS" } else { "" }]);
        for (name, result, is_read) in rows {
            if result.is_empty() {
                table.row([name, if is_read { "<none>" } else { "<unknown>" }]);
            }
            for series in result {
                table.row([
                    name.to_owned(),
                    series.value.to_string(),
                    series.label_text(),
                ]);
            }
        }
        table
    }
}

//! Lists the metrics of one source.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use neap_exposition::{Entry, MAX_SAMPLE_LABELS, Reader, Sample, TextError, entries};
use serde::Serialize;

use super::shown::{ShownSeries, printable};
use super::source::Found;
use crate::error::CliError;
use crate::output::{self, Structured};
use crate::table::Table;

/// Maximum number of metrics that are listed.
const MAX_METRICS: usize = 20_000;
/// What the name of a sample may add to that of its family.
const SUFFIXES: [&str; 9] = [
    "", "_total", "_bucket", "_count", "_sum", "_created", "_info", "_gcount", "_gsum",
];

#[derive(Serialize)]
struct Listing<'a> {
    pod: &'a str,
    metrics: Vec<Metric>,
}

#[derive(Serialize)]
struct Metric {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    series: usize,
    labels: BTreeSet<String>,
    /// The first series.
    example: ShownSeries,
}

/// Prints the metrics of the first source.
pub(super) async fn run(
    found: &Found,
    format: Option<Structured>,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let Some(source) = found.sources.first() else {
        return Ok(());
    };
    let unread =
        |reason: String| CliError::client(format!("cannot read {}: {reason}", source.name));
    let text = source.read().await.map_err(unread)?;
    check_format(&text).map_err(|error| unread(error.to_string()))?;
    let metrics = metrics_of(&text);
    if let Some(format) = format {
        let pod = &source.name;
        return output::write(&Listing { pod, metrics }, format, out);
    }
    if metrics.is_empty() {
        eprintln!("No metrics found in {}.", source.name);
        return Ok(());
    }
    let mut table = Table::new();
    table.row(["NAME", "TYPE", "SERIES", "EXAMPLE", "LABELS"]);
    for metric in metrics {
        let labels = Vec::from_iter(metric.labels).join(",");
        let (series, value) = (metric.series.to_string(), metric.example.value.to_string());
        table.row([metric.name, metric.kind, series, value, labels]);
    }
    Ok(table.write(out)?)
}

/// Finds the faults for which the agent refuses the text whatever the query is.
fn check_format(text: &[u8]) -> Result<(), TextError> {
    let mut reader = Reader::new(Vec::new());
    reader.feed(text)?;
    reader.finish().map(drop)
}

fn metrics_of(text: &[u8]) -> Vec<Metric> {
    let (mut kinds, mut metrics) = (BTreeMap::new(), BTreeMap::new());
    let (mut first_fault, mut has_more) = (None, false);
    for entry in entries(text) {
        match entry {
            Err(error) => first_fault = first_fault.or(Some(error)),
            Ok(Entry::Type { name, kind }) => drop(kinds.insert(name, kind)),
            Ok(Entry::Sample(sample))
                if metrics.len() < MAX_METRICS || metrics.contains_key(&sample.name) =>
            {
                let metric = metrics.entry(sample.name.clone());
                metric
                    .or_insert_with(|| Metric::new(&sample, &kinds))
                    .add(&sample);
            }
            Ok(Entry::Sample(_)) => has_more = true,
        }
    }
    if let Some(fault) = first_fault {
        eprintln!("Warning: {fault}; a query for that metric fails");
    }
    if has_more {
        eprintln!("Warning: only the first {MAX_METRICS} metrics are listed");
    }
    metrics.into_values().collect()
}

impl Metric {
    fn new(first: &Sample, kinds: &BTreeMap<String, String>) -> Self {
        let mut families = SUFFIXES
            .iter()
            .filter_map(|suffix| first.name.strip_suffix(*suffix));
        let kind = families.find_map(|family| kinds.get(family));
        Self {
            name: printable(&first.name),
            kind: printable(kind.map_or("untyped", String::as_str)),
            series: 0,
            labels: BTreeSet::new(),
            example: ShownSeries::new(&first.labels, first.value),
        }
    }

    fn add(&mut self, sample: &Sample) {
        self.series += 1;
        if self.labels.len() < MAX_SAMPLE_LABELS {
            self.labels
                .extend(sample.labels.iter().map(|(name, _)| printable(name)));
        }
    }
}

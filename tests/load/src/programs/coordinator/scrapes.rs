//! Targets with a `pod-metric` trigger: their triggers, the scrapes of their pods, and a check of their readings.

use std::collections::HashSet;
use std::ops::RangeInclusive;

use anyhow::Result;
use neap_load::replicas::coordinators::Coordinators;
use neap_proto::node::{Scrape, ScrapeDirective, ScrapedSeries, Scrapes};
use neap_units::clock::BootTime;
use serde_json::{Value, json};

use crate::coordinator::cluster::{Cluster, PORT, target_of};

/// One of so many targets has the trigger, in place of `cpu`.
pub(crate) const TARGETS_PER_POD_METRIC: usize = 10;
/// The targets take turns with these. Each gives 10 to 12 for one pod.
const QUERIES: [&str; 2] = [
    "sum(vllm:num_requests_running) + sum(vllm:num_requests_waiting)",
    "sum(rate(vllm:request_success_total[10s]))",
];
/// The mean of a target's three pods. If one were missing from the sum, it would be at most 8.
const COMPLETE_MEAN: RangeInclusive<f64> = 9.0..=13.0;
/// An agent names the series again after a minute at the latest.
const SCRAPES_PER_SERIES: u64 = 50;

pub(crate) fn trigger(target: usize) -> Value {
    let query = QUERIES[target / TARGETS_PER_POD_METRIC % QUERIES.len()];
    json!({"type": "pod-metric", "metadata": {"port": PORT.to_string(), "query": query, "threshold": "20"}})
}

/// Returns a trigger whose scrapes take ever more memory.
pub(crate) fn greedy_trigger() -> Value {
    let query = "max(sum by (a, b, c, d) (rate(requests_total[300s])))";
    json!({"type": "pod-metric", "metadata": {"port": PORT.to_string(), "query": query, "threshold": "20"}})
}

/// Returns as many series as a directive allows, with long labels that differ in each scrape.
fn greedy_series(directive: &ScrapeDirective, scrape: u64) -> Vec<ScrapedSeries> {
    let label = format!("{scrape:0>250}");
    let series = (0..directive.max_series).map(|number| ScrapedSeries {
        selector: 0,
        labels: vec![label.clone(); directive.labels.len()],
        name: 1,
        other_labels: number.into(),
    });
    series.collect()
}

/// Makes up the scrapes of one node.
#[derive(Default)]
pub(crate) struct Scraper {
    directives: Vec<ScrapeDirective>,
    /// Messages since the directives or the stream changed.
    sent: u64,
}

impl Scraper {
    pub(crate) fn follow(&mut self, directives: Vec<ScrapeDirective>) {
        if self.directives != directives {
            self.directives = directives;
            self.start_over();
        }
    }

    /// Lets the next message name its series.
    pub(crate) fn start_over(&mut self) {
        self.sent = 0;
    }

    pub(crate) fn pod_uids(&self) -> HashSet<&str> {
        self.directives.iter().map(|one| &*one.pod_uid).collect()
    }

    /// Returns a scrape for each directive, with one series for each selector.
    pub(crate) fn scrape(&mut self, now: BootTime) -> Option<Scrapes> {
        if self.directives.is_empty() {
            return None;
        }
        let same_series = !self.sent.is_multiple_of(SCRAPES_PER_SERIES);
        self.sent += 1;
        let boottime_ms = now.as_nanos() / 1_000_000;
        let noise = (self.sent % 2) as f64;
        let scrapes = self.directives.iter().map(|directive| {
            let series = (0..)
                .zip(&directive.selectors)
                .map(|(selector, _)| ScrapedSeries {
                    selector,
                    labels: vec![String::new(); directive.labels.len()],
                    name: u64::from(selector) + 1,
                    other_labels: 1,
                });
            let values = directive.selectors.iter().map(|selector| {
                let is_counter = selector
                    .matchers
                    .iter()
                    .any(|one| one.value.ends_with("_total"));
                noise
                    + if is_counter {
                        boottime_ms as f64 * 0.011
                    } else {
                        5.0
                    }
            });
            let mut scrape = Scrape {
                pod_uid: directive.pod_uid.clone(),
                id: directive.id,
                boottime_ms,
                interval_ms: 1_000,
                same_series,
                series: if same_series {
                    Vec::new()
                } else {
                    series.collect()
                },
                values: values.collect(),
                ..Scrape::default()
            };
            // Only the greedy trigger keeps labels.
            if !directive.labels.is_empty() {
                (scrape.series, scrape.same_series) = (greedy_series(directive, self.sent), false);
                scrape.values = vec![1.0; scrape.series.len()];
            }
            scrape
        });
        Some(Scrapes {
            boottime_ns: now.as_nanos(),
            scrapes: scrapes.collect(),
        })
    }
}

/// Counts the targets whose value includes all of their pods, and whose status reports no missing data. Prints the first
/// of the others.
pub(crate) async fn count_complete(
    cluster: &Cluster,
    coordinators: &Coordinators,
) -> Result<usize> {
    let list: Value = serde_json::from_str(&coordinators.get(0, "/api/v1/targets").await?)?;
    let summaries = list["targets"].as_array().into_iter().flatten();
    let (complete, others): (Vec<_>, Vec<_>) = summaries
        .filter_map(|summary| Some((target_of(summary["name"].as_str()?)?, summary)))
        .filter(|(target, _)| cluster.has_pod_metric(*target))
        .partition(|(target, summary)| {
            let value = summary["triggers"][0]["value"].as_str();
            let mean = value.and_then(|value| value.parse::<f64>().ok());
            mean.is_some_and(|mean| COMPLETE_MEAN.contains(&mean)) && !cluster.lacks_data(*target)
        });
    if let Some((target, summary)) = others.first() {
        let lacks_data = cluster.lacks_data(*target);
        println!("incomplete, with DataMissing={lacks_data}: {summary}");
    }
    Ok(complete.len())
}

//! Pods with gauges, counters and a histogram. Counters are reset, series come and go, and scrapes fail.

use std::fmt::Write;
use std::sync::Arc;

use anyhow::Result;
use fastrand::Rng;
use neap_exposition::{Filter, Reader, Scrape, Selection};
use neap_promql::Query;

/// The scrapes at which queries are evaluated. There is one tick in each second.
pub(crate) const QUERY_TICKS: [usize; 6] = [3, 14, 27, 38, 49, 60];
const TICKS: usize = 61;
const START_MS: i64 = 1_700_000_000_000;
const MAX_JITTER_MS: i64 = 20;
const BOUNDS: [f64; 5] = [0.25, 1.0, 2.5, 10.0, f64::INFINITY];
/// The labels of the series of each metric. No query groups by `shard`, so only its digest tells two of them apart.
const LABELS: [&str; 4] = [
    r#"kind="a",shard="0""#,
    r#"kind="a",shard="1""#,
    r#"kind="bb",shard="0""#,
    r#"shard="0""#,
];

pub(crate) struct Pod {
    pub(crate) name: &'static str,
    pub(crate) namespace: &'static str,
    /// When the clock of its node started.
    boot_ms: i64,
    answers: Vec<Answer>,
}

struct Answer {
    at_ms: i64,
    /// What the pod exposes.
    text: String,
    /// The same as Prometheus 3 stores it.
    stored: String,
}

/// What a pod counts for one set of labels.
struct Source {
    labels: &'static str,
    is_present: bool,
    was_reset: bool,
    was_unseen: bool,
    requests: f64,
    buckets: [f64; BOUNDS.len()],
}

/// Prometheus has one time for a query, so all pods are scraped together at these ticks. The milliseconds are those
/// of no other scrape: Prometheus 2 would count a sample that lies exactly on the start of a window.
pub(crate) fn query_time_ms(tick: usize) -> i64 {
    let earlier = QUERY_TICKS.iter().filter(|&&other| other <= tick).count();
    START_MS + tick as i64 * 1_000 + MAX_JITTER_MS + earlier as i64
}

pub(crate) fn generate(random: &mut Rng) -> Vec<Pod> {
    [
        ("web-0", "shop"),
        ("web-1", "shop"),
        ("gateway", "shop"),
        ("web-0", "blog"),
    ]
    .into_iter()
    .map(|(name, namespace)| Pod::generate(name, namespace, random))
    .collect()
}

pub(crate) fn open_metrics(pods: &[Pod]) -> String {
    let answers = pods.iter().flat_map(|pod| &pod.answers);
    answers
        .map(|answer| answer.stored.as_str())
        .chain(["# EOF\n"])
        .collect()
}

impl Pod {
    fn generate(name: &'static str, namespace: &'static str, random: &mut Rng) -> Self {
        let mut pod = Self {
            name,
            namespace,
            boot_ms: START_MS - random.i64(0..1_000_000),
            answers: Vec::new(),
        };
        let mut sources = LABELS.map(Source::new);
        let first_tick = if name == "web-1" {
            random.usize(5..30)
        } else {
            0
        };
        for tick in first_tick..TICKS {
            let is_queried = QUERY_TICKS.contains(&tick);
            let fails = !is_queried && random.u8(..12) == 0;
            let at_ms = if is_queried {
                query_time_ms(tick)
            } else {
                START_MS + tick as i64 * 1_000 + random.i64(0..=MAX_JITTER_MS)
            };
            let mut answer = Answer {
                at_ms,
                text: String::new(),
                stored: String::new(),
            };
            for source in &mut sources {
                source.advance(random);
                source.was_unseen = fails || !source.is_present;
                if !source.was_unseen {
                    pod.expose(source, &mut answer, random);
                }
            }
            if !fails {
                pod.answers.push(answer);
            }
        }
        pod
    }

    fn expose(&self, source: &Source, answer: &mut Answer, random: &mut Rng) {
        let Answer {
            at_ms,
            text,
            stored,
        } = answer;
        // promtool rounds down, so half a millisecond is added.
        let time = format!("{}.{:03}5", *at_ms / 1_000, *at_ms % 1_000);
        let target = format!(r#"pod="{}",namespace="{}""#, self.name, self.namespace);
        let mut add = |name: &str, own: &str, normalised: &str, value: f64| {
            let (labels, value) = (source.labels, value.to_string().replace("inf", "+Inf"));
            let _ = writeln!(text, "{name}{{{labels}{own}}} {value}");
            let _ = writeln!(
                stored,
                "{name}{{{target},{labels}{normalised}}} {value} {time}"
            );
        };
        add("llm:waiting", "", "", f64::from(random.u8(..6)));
        add("balance", "", "", f64::from(random.i8(-40..40)) / 4.0);
        let unusual = [f64::NAN, f64::NAN, f64::INFINITY]
            .get(random.usize(..30))
            .copied();
        add(
            "ratio",
            "",
            "",
            unusual.unwrap_or_else(|| f64::from(random.u8(..8)) / 4.0),
        );
        add("requests_total", "", "", source.requests);
        for (bound, count) in BOUNDS.iter().zip(source.buckets) {
            let normalised = format!(r#",le="{bound:?}""#).replace("inf", "+Inf");
            // Go's library writes 1 where Python's writes 1.0.
            let own = if self.name == "web-0" {
                normalised.replace(".0", "")
            } else {
                normalised.clone()
            };
            add("latency_bucket", &own, &normalised, count);
        }
    }

    /// Returns what an agent would keep for a query of the answers up to a tick.
    pub(crate) fn scrapes(&self, query: &Query, tick: usize) -> Result<Vec<Scrape>> {
        let filter = Arc::new(Filter::new(query.selection())?);
        let end_ms = query_time_ms(tick);
        let needed = end_ms - query.longest_window().as_millis() as i64 - 2_000..=end_ms;
        let mut scrapes: Vec<Scrape> = Vec::new();
        for answer in self
            .answers
            .iter()
            .filter(|answer| needed.contains(&answer.at_ms))
        {
            let mut reader = Reader::new(vec![(filter.clone(), Selection::MAX_SERIES)]);
            reader.feed(answer.text.as_bytes())?;
            let selected = reader.finish()?.remove(0)?;
            let unchanged = scrapes
                .last()
                .filter(|last| *last.series == *selected.series);
            scrapes.push(Scrape {
                at_ms: answer.at_ms - self.boot_ms,
                series: unchanged
                    .map_or_else(|| selected.series.into(), |last| last.series.clone()),
                values: selected.values.into(),
            });
        }
        Ok(scrapes)
    }
}

impl Source {
    fn new(labels: &'static str) -> Self {
        Self {
            labels,
            is_present: true,
            was_reset: false,
            was_unseen: true,
            requests: 100_000.0,
            buckets: [1.0, 2.0, 3.0, 4.0, 5.0].map(|share| share * 10_000.0),
        }
    }

    fn advance(&mut self, random: &mut Rng) {
        if random.u8(..if self.is_present { 30 } else { 4 }) == 0 {
            self.is_present = !self.is_present;
        }
        // Prometheus 2 and 3 extrapolate differently if a counter follows a gap with a value just above zero.
        // So after a gap it is zero or large.
        let stays_zero = self.was_unseen && self.was_reset;
        if stays_zero || random.u8(..40) == 0 {
            (self.requests, self.buckets, self.was_reset) = (0.0, [0.0; BOUNDS.len()], true);
            if self.was_unseen {
                return;
            }
        }
        for _ in 0..random.u8(..8) {
            self.requests += 1.25;
            for count in &mut self.buckets[random.usize(..BOUNDS.len())..] {
                *count += 1.0;
            }
        }
    }
}

//! Turns the buckets of two scrapes into numbers of requests.

use std::collections::BTreeMap;
use std::time::Duration;

use neap_engine::RequestCounts;
use neap_exposition::{Scrape, Series};

use super::queries::HistogramGoal;

/// Above this, a float cannot count single requests.
const MAX_TOTAL: f64 = 9e15;
/// Maximum number of absent series that are remembered of one pod. Others count from 0 if they return.
const MAX_ABSENT: usize = 64;

/// Why a scrape has no totals.
pub(super) enum Unusable {
    Empty,
    NotCounts,
    /// No bucket is near the goal, for the labels with this digest.
    Coarse(u64),
}

/// The requests since a pod's start.
#[derive(Debug)]
pub(super) struct Totals {
    /// Time on the pod's node.
    pub(super) at_ms: i64,
    /// The lowest bound in use. `None` if all requests have failed.
    pub(super) bound: Option<Duration>,
    /// By the digest of the labels, because series can appear, expire and restart one by one.
    by_labels: BTreeMap<u64, RequestCounts>,
    /// The last totals of series that the scrape lacks.
    absent: BTreeMap<u64, RequestCounts>,
}

impl Totals {
    /// Reads a scrape for [`Purpose::Count`](super::queries::Purpose::Count).
    pub(super) fn of(
        scrape: &Scrape,
        unit: Duration,
        goal: &HistogramGoal,
    ) -> Result<Self, Unusable> {
        let mut all = Vec::new();
        let mut succeeded: BTreeMap<u64, Option<(Duration, u64)>> = BTreeMap::new();
        for (series, &value) in scrape.series.iter().zip(&*scrape.values) {
            if !(0.0..=MAX_TOTAL).contains(&value) {
                return Err(Unusable::NotCounts);
            }
            if series.selector == 0 {
                all.push((series.other_labels, value as u64));
            } else {
                let near = bound_of(series, unit).filter(|bound| goal.accepts(*bound));
                let best = succeeded.entry(series.other_labels).or_default();
                *best = (*best).max(near.map(|bound| (bound, value as u64)));
            }
        }
        if all.is_empty() {
            return Err(Unusable::Empty);
        }
        let mut totals = Self {
            at_ms: scrape.at_ms,
            bound: None,
            by_labels: BTreeMap::new(),
            absent: BTreeMap::new(),
        };
        for (labels, finished) in all {
            let mut late = finished;
            if let Some(&best) = succeeded.get(&labels) {
                let (bound, fast) = best.ok_or(Unusable::Coarse(labels))?;
                totals.bound = Some(totals.bound.unwrap_or(bound).min(bound));
                late = finished.saturating_sub(fast);
            }
            totals
                .by_labels
                .insert(labels, RequestCounts { finished, late });
        }
        Ok(totals)
    }

    /// Returns the requests since `before`, or `None` if a total has fallen. A new series began at 0.
    pub(super) fn follow(&mut self, mut before: Self) -> Option<RequestCounts> {
        let mut sum = RequestCounts::default();
        for (labels, new) in &self.by_labels {
            let returned = before.absent.remove(labels);
            let returned = returned.filter(|old| old.finished <= new.finished);
            let old = before
                .by_labels
                .remove(labels)
                .or(returned)
                .unwrap_or_default();
            let finished = new.finished.checked_sub(old.finished)?;
            let late = new.late.saturating_sub(old.late);
            sum.include(RequestCounts { finished, late });
        }
        let absent = before.by_labels.into_iter().chain(before.absent);
        self.absent = absent.take(MAX_ABSENT).collect();
        Some(sum)
    }
}

/// Returns the finite bound of a bucket. It is rounded, because clients compute bounds such as 0.30000000000000004.
pub(super) fn bound_of(series: &Series, unit: Duration) -> Option<Duration> {
    let number: f64 = series.labels.first()?.parse().ok()?;
    let micros = (number * unit.as_micros() as f64).round();
    (micros.is_finite() && micros > 0.0).then_some(Duration::from_micros(micros as u64))
}

//! Finds the histogram of one pod, and counts its requests.

use std::time::Duration;

use neap_engine::RequestCounts;
use neap_units::clock::BootTime;

use super::buckets::{Totals, Unusable, bound_of};
use super::queries::{Histogram, HistogramGoal, Purpose};
use crate::scrapes::page::{Page, UNKNOWN_PORT};
use crate::scrapes::reading::{LastScrape, NoScrape};

/// Time for which the search continues after the first match. Envoy updates its histograms only every 5 s.
const SEARCH_TIME: Duration = Duration::from_secs(10);
/// The requests of a longer gap are dropped, because they say nothing about the present.
pub(super) const MAX_GAP: Duration = Duration::from_secs(60);

/// Why the requests of a pod cannot be counted. The most specific cause comes first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HistogramGap {
    /// No bucket ends near the goal.
    Coarse {
        /// The nearest bound below the goal, if one is known.
        below: Option<Duration>,
        /// The nearest one above it.
        above: Option<Duration>,
    },
    /// It has no current scrape, for this reason.
    Unread(String),
    /// It serves no metrics, for this reason.
    NoMetrics(String),
    /// Its metrics lack the histogram, as they may before its first request.
    NoHistogram,
}

/// Returns the last scrape of one of the pod's pages, and requests further ones.
pub(super) type Fetch<'a> = dyn FnMut(&Page, Purpose) -> LastScrape + 'a;

#[derive(Debug, Default)]
pub(super) struct PodHistogram {
    pub(super) pages: Vec<Page>,
    /// The indices of the histogram and of its page. Lower ones are better.
    found: Option<(usize, usize)>,
    search_until: BootTime,
    /// Whether the page has ceased to have that histogram.
    is_lost: bool,
    /// Whether another pod has a better one, which this pod's search may have missed.
    is_behind: bool,
    /// What has been counted, and when.
    counted: Option<(Totals, BootTime)>,
    /// The last two times at which a total fell, the earlier first. One fall is a restart.
    falls: [Option<BootTime>; 2],
}

impl PodHistogram {
    pub(super) fn new(pages: Vec<Page>) -> Self {
        Self {
            pages,
            ..Self::default()
        }
    }

    /// Returns the index of the histogram, and the bound in use.
    pub(super) fn source(&self) -> Option<(usize, Option<Duration>)> {
        let bound = self.counted.as_ref().and_then(|(totals, _)| totals.bound);
        self.found.map(|(histogram, _)| (histogram, bound))
    }

    /// Keeps the search going while the `best` histogram of all pods is better than its own.
    pub(super) fn compare_with(&mut self, best: usize) {
        self.is_behind = self.found.is_some_and(|(own, _)| best < own);
    }

    /// Returns the requests since the last call that succeeded. The first scrape only marks a beginning.
    pub(super) fn read(
        &mut self,
        goal: &HistogramGoal,
        histograms: &[Histogram],
        fetch: &mut Fetch<'_>,
        now: BootTime,
    ) -> Result<RequestCounts, HistogramGap> {
        self.counted.take_if(|(_, at)| now.since(*at) > MAX_GAP);
        let (index, page) = self.choose(histograms.len(), fetch, now)?;
        let (page, unit) = (&self.pages[page], histograms[index].unit);
        let scrape = fetch(page, Purpose::Count(index)).map_err(
            |(NoScrape::Failed(reason) | NoScrape::Unknown(reason))| HistogramGap::Unread(reason),
        )?;
        let totals = Totals::of(&scrape, unit, goal);
        self.is_lost = matches!(totals, Err(Unusable::Empty));
        let totals = totals.map_err(|unusable| match unusable {
            // Sidecars and exporters leave out the series of a server that is too busy to answer.
            Unusable::Empty => HistogramGap::Unread("its histogram has disappeared".into()),
            Unusable::NotCounts => HistogramGap::Unread("a bucket's value is not a count".into()),
            Unusable::Coarse(labels) => {
                let all = fetch(page, Purpose::Bounds(index)).ok();
                let series = all.iter().flat_map(|scrape| scrape.series.iter());
                let (below, above): (Vec<_>, Vec<_>) = series
                    .filter(|series| series.other_labels == labels)
                    .filter_map(|series| bound_of(series, unit))
                    .partition(|bound| *bound <= goal.max_latency);
                HistogramGap::Coarse {
                    below: below.into_iter().max(),
                    above: above.into_iter().min(),
                }
            }
        })?;
        let counts = self.advance(totals, now);
        if self.falls[0].is_some_and(|at| now.since(at) < MAX_GAP) {
            let reason = "its counts keep falling, as when several processes answer with their own";
            return Err(HistogramGap::Unread(reason.into()));
        }
        Ok(counts.unwrap_or_default())
    }

    /// Returns the growth of the totals, if they can be compared with the last ones.
    fn advance(&mut self, mut totals: Totals, now: BootTime) -> Option<RequestCounts> {
        // An agent that connects again replays older scrapes, which would look like a restart.
        if matches!(&self.counted, Some((before, _)) if totals.at_ms <= before.at_ms) {
            return None;
        }
        let growth = self.counted.take().map(|(before, _)| totals.follow(before));
        self.counted = Some((totals, now));
        if growth == Some(None) {
            self.falls = [self.falls[1], Some(now)];
        }
        growth.flatten()
    }

    fn choose(
        &mut self,
        histograms: usize,
        fetch: &mut Fetch<'_>,
        now: BootTime,
    ) -> Result<(usize, usize), HistogramGap> {
        if let Some(found) = self.found
            && !self.is_lost
            && !self.is_behind
            && now >= self.search_until
        {
            return Ok(found);
        }
        let best = match (search(&self.pages, histograms, fetch), self.found) {
            (Ok(best), Some(found)) if best < found || (self.is_lost && best != found) => best,
            (_, Some(found)) => return Ok(found),
            (result, None) => result?,
        };
        (self.found, self.counted) = (Some(best), None);
        self.search_until = now + SEARCH_TIME;
        Ok(best)
    }
}

/// Returns the indices of the best histogram and of its page.
fn search(
    pages: &[Page],
    histograms: usize,
    fetch: &mut Fetch<'_>,
) -> Result<(usize, usize), HistogramGap> {
    let (mut finds, mut failures, mut unknown) = (Vec::new(), Vec::new(), None);
    for (index, page) in pages.iter().enumerate() {
        match fetch(page, Purpose::Search) {
            Ok(scrape) => {
                let selectors = scrape.series.iter().map(|one| usize::from(one.selector));
                let best = selectors.min().filter(|best| *best < histograms);
                finds.extend(best.map(|best| (best, index)));
            }
            Err(NoScrape::Failed(reason)) => {
                failures.push(format!("{:?} on port {}: {reason}", page.path, page.port));
            }
            Err(NoScrape::Unknown(reason)) => unknown = Some(reason),
        }
    }
    finds.into_iter().min().ok_or_else(|| match unknown {
        Some(reason) => HistogramGap::Unread(reason),
        None if pages.is_empty() => HistogramGap::NoMetrics(UNKNOWN_PORT.into()),
        None if failures.len() == pages.len() => HistogramGap::NoMetrics(failures.join("; ")),
        None => HistogramGap::NoHistogram,
    })
}

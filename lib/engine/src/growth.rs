//! Measures by how much a load has grown before new pods could be ready. A goal keeps pods for that growth.

use std::collections::VecDeque;
use std::time::Duration;

use neap_units::Timestamp;

/// The largest growth is kept for each period of this length.
const PERIOD: Duration = Duration::from_secs(150);
/// Number of periods that are remembered: four hours.
const PERIODS: usize = 96;
/// Growth counts once so many periods have seen it. One short surge can reach into two.
const RECURRENCES: usize = 3;

#[derive(Clone, Debug, Default)]
pub(crate) struct Growth {
    /// The loads within the last span, the oldest first.
    loads: VecDeque<(Timestamp, f64)>,
    /// The start of each period, and the largest growth in it. The latest comes first.
    peaks: VecDeque<(Timestamp, f64)>,
}

impl Growth {
    /// Records the `load`, and compares it with that of one `span` earlier.
    pub(crate) fn add(&mut self, load: f64, span: Duration, now: Timestamp) {
        while let Some((_, earlier)) = self.loads.pop_front_if(|(at, _)| now.since(*at) >= span) {
            match self.peaks.front_mut() {
                Some((start, peak)) if now.since(*start) < PERIOD => {
                    *peak = peak.max(load - earlier)
                }
                _ => self.peaks.push_front((now, (load - earlier).max(0.0))),
            }
            self.peaks.truncate(PERIODS);
        }
        self.loads.push_back((now, load));
    }

    /// Returns the largest growth that has recurred, in the unit of the load.
    pub(crate) fn recurring(&self) -> f64 {
        let mut largest = [0.0; RECURRENCES];
        for &(_, peak) in &self.peaks {
            if peak > largest[0] {
                largest[0] = peak;
                largest.sort_by(f64::total_cmp);
            }
        }
        largest[0]
    }
}

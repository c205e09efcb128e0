//! Measures by how much the arrival rate tends to rise while a pod starts.

use std::collections::VecDeque;
use std::time::Duration;

use neap_units::Timestamp;

/// Number of rates that are kept from the last start time.
const SAMPLES_PER_START: u32 = 8;
/// Time constant of the mean, in start times.
const MEMORY_STARTS: f64 = 10.0;
/// Larger rises count as this share of the rate. No reserve would cover a batch, or the first load after a pause.
const MAX_RISE: f64 = 0.5;

#[derive(Clone, Debug, Default)]
pub(super) struct Rises {
    /// The oldest first.
    rates: VecDeque<(Timestamp, f64)>,
    squares: f64,
    weight: f64,
}

impl Rises {
    pub(super) fn add(&mut self, rate: f64, start_time: Duration, now: Timestamp) {
        let is_recent =
            |(at, _): &(Timestamp, f64)| now.since(*at) < start_time / SAMPLES_PER_START;
        if self.rates.back().is_some_and(is_recent) {
            return;
        }
        self.rates.push_back((now, rate));
        let kept = 1.0 - 1.0 / (MEMORY_STARTS * f64::from(SAMPLES_PER_START));
        while let Some(&(_, earlier)) = self
            .rates
            .front()
            .filter(|(at, _)| now.since(*at) >= start_time)
        {
            self.rates.pop_front();
            let rise = if rate > earlier {
                (rate / earlier - 1.0).min(MAX_RISE)
            } else {
                0.0
            };
            self.squares = self.squares * kept + rise * rise;
            self.weight = self.weight * kept + 1.0;
        }
    }

    /// The root mean square of the rises, as a share of the rate. A fall counts as 0.
    pub(super) fn typical(&self) -> f64 {
        (self.squares / self.weight.max(f64::from(SAMPLES_PER_START))).sqrt()
    }
}

//! Sets the pace of the steering: fast until requests begin to be late, and slow from then on.

use super::fading;

/// Rise of the level per hour without late requests.
const SLOW_PACE: f64 = 0.16;
/// What the search adds to that.
const SEARCH_PACE: f64 = 1.8;
/// The search is slower if fewer requests per second are allowed to be late.
const SEARCH_TRAFFIC: f64 = 0.2;
/// Lateness beyond this ends the search.
const NEAR: f64 = 0.4;
/// The search fades by a factor of e for this much lateness above [`NEAR`], multiplied by its duration in seconds.
const SEARCH_BUDGET: f64 = 200.0;
/// The search is back at full pace after this many seconds without lateness.
const SEARCH_RETURN: f64 = 7200.0;

/// The progress of the search for the level. The default is its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Search {
    /// 0 at the start, and 1 once the level is found. Further late requests raise it up to 2, which delays the next search.
    pub(crate) certainty: f64,
}

impl Search {
    /// Follows a period of `seconds`, which has stayed below the aim by `unspent` seconds.
    pub(crate) fn follow(&mut self, lateness: f64, seconds: f64, unspent: f64) {
        let excess = (lateness - NEAR).max(0.0) * seconds;
        let found = self.remainder() * (1.0 - fading(excess, SEARCH_BUDGET));
        self.certainty = (self.certainty + found - unspent / SEARCH_RETURN).clamp(0.0, 2.0);
    }

    /// Returns the change of the level for each unspent second.
    pub(crate) fn pace(self, traffic: f64) -> f64 {
        let full_pace = SEARCH_PACE * (traffic / SEARCH_TRAFFIC).min(1.0);
        (SLOW_PACE + full_pace * self.remainder().powi(2)) / 3600.0
    }

    pub(crate) fn is_on(self) -> bool {
        self.certainty < 0.5
    }

    fn remainder(self) -> f64 {
        (1.0 - self.certainty).max(0.0)
    }
}

//! The recent past, for queries of time series.

use std::time::Duration;

use jiff::Timestamp;

/// A range of whole seconds.
pub struct TimeRange {
    /// Its beginning, not before 1970.
    pub start: Timestamp,
    /// Its end.
    pub end: Timestamp,
}

impl TimeRange {
    /// Returns the range that ends `now`. A user may have chosen any `length`.
    #[must_use]
    pub fn ending(now: Timestamp, length: Duration) -> Self {
        let at = |second: i64| Timestamp::from_second(second.max(0)).unwrap_or(now);
        Self {
            start: at(now.as_second().saturating_sub_unsigned(length.as_secs())),
            end: at(now.as_second()),
        }
    }
}

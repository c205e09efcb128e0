//! Cron schedules with the semantics of `robfig/cron/v3`, which KEDA uses.
//!
//! A schedule has five fields: minute, hour, day of month, month and day of week. Lists, ranges, steps, names of months
//! and days, `?` for `*`, and a `TZ=` or `CRON_TZ=` prefix are supported. `L`, `W`, `#` and 7 for Sunday are not.
//!
//! If both day fields are restricted, a day needs to match only one of them. When clocks change, [`Schedule::next`]
//! skips the skipped times, and repeated times occur twice. A [`CronTrigger`] loses neither its start nor its end.

mod edge;
mod lint;
mod next;
mod parse;
mod period;
mod trigger;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use thiserror::Error;

pub(crate) use lint::window_warning;
pub use parse::time_zone;
pub use period::times_of;
pub use trigger::{CronTrigger, TimedReading};

/// A parsed schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct Schedule {
    calendar: Calendar,
    /// Time zone of the `TZ=` prefix. It overrides the zone that the caller passes.
    zone: Option<TimeZone>,
}

/// Matching values of each field as a bit set: bit 5 of `minute` is set if minute 5 matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Calendar {
    minute: u64,
    hour: u64,
    day_of_month: u64,
    month: u64,
    day_of_week: u64,
}

/// Additional bit of a field that is `*` or `?`, and so does not restrict the schedule.
const STAR: u64 = 1 << 63;

/// Why a schedule is invalid.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum CronError {
    /// The schedule is empty.
    #[error("it must be five fields: minute hour day-of-month month day-of-week")]
    Empty,
    /// The schedule does not have five fields.
    #[error(
        "it must be exactly five fields (minute hour day-of-month month day-of-week), found {0}"
    )]
    FieldCount(usize),
    /// An element of a field is not a number, a name, or a range.
    #[error(
        "{field}: {part:?} must be a number from {low} to {high}, a range a-b, a list, * or ?, each with an optional /step above 0"
    )]
    Part {
        /// Name of the field.
        field: &'static str,
        /// The invalid element.
        part: String,
        /// Smallest value of the field.
        low: u32,
        /// Largest value of the field.
        high: u32,
    },
    /// The time zone of the `TZ=` prefix is unknown.
    #[error("{0:?} must be the name of an IANA time zone such as Europe/Berlin")]
    Zone(String),
    /// The schedule is a descriptor such as `@daily`, which KEDA refuses too.
    #[error("{0:?} must be five fields")]
    Descriptor(String),
}

impl Schedule {
    /// Parses a schedule of five fields, as in `cron` triggers.
    ///
    /// # Errors
    /// If the schedule is invalid or a descriptor.
    pub fn parse_fields(text: &str) -> Result<Self, CronError> {
        parse::schedule(text)
    }

    /// Returns the first scheduled time after `after`, or `None` if there is none within five years.
    #[must_use]
    pub fn next(&self, after: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        self.next_in(after, self.zone.as_ref().unwrap_or(zone))
    }

    /// Like [`next`](Self::next), but ignores the `TZ=` prefix.
    fn next_in(&self, after: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        next::first_after(&self.calendar, after, zone)
    }
}

#[cfg(test)]
#[path = "cron_test.rs"]
mod tests;

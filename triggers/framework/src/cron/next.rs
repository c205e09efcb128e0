//! Search for the next time of a schedule.
//!
//! The search follows `robfig/cron` step by step, so that results are equal around clock changes too: it advances by
//! calendar months and days, and by absolute hours, minutes and seconds.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;

use super::{Calendar, STAR};

/// Number of years that are searched.
const YEARS: i16 = 5;
// Lengths in seconds.
const DAY: i64 = 24 * HOUR;
const HOUR: i64 = 3600;
const MINUTE: i64 = 60;

/// Returns whole seconds since 1970, rounded down.
fn floor_second(at: Timestamp) -> i64 {
    at.as_second() - i64::from(at.subsec_nanosecond() < 0)
}

/// Returns the first time after `after` that matches `calendar`, or `None` if there is none within `YEARS`.
pub(super) fn first_after(
    calendar: &Calendar,
    after: Timestamp,
    zone: &TimeZone,
) -> Option<Timestamp> {
    if calendar.minute == 0 || calendar.hour == 0 || calendar.month == 0 {
        return None;
    }
    let mut search = Search {
        zone,
        at: floor_second(after) + 1,
        truncated: false,
    };
    let limit = search.local()?.year().checked_add(YEARS)?;
    while search.local()?.year() <= limit {
        if search.seek_month(calendar)?
            && search.seek_day(calendar)?
            && search.seek_hour(calendar)?
            && search.seek_minute(calendar)?
            && search.seek_second()?
        {
            return Timestamp::from_second(search.at).ok();
        }
    }
    None
}

struct Search<'a> {
    zone: &'a TimeZone,
    /// The time that the search has reached, in seconds since 1970.
    at: i64,
    /// Whether the search has advanced. The first time that a unit advances, all smaller units are set to their first
    /// value. After that they have it already.
    truncated: bool,
}

/// Each `seek` method advances to the first matching value of its unit. It returns false if the next larger unit
/// changed; the search then starts again with the month. It returns `None` if the time is out of range.
impl Search<'_> {
    fn local(&self) -> Option<DateTime> {
        Some(self.zone.to_datetime(Timestamp::from_second(self.at).ok()?))
    }

    fn seek_month(&mut self, calendar: &Calendar) -> Option<bool> {
        loop {
            let mut local = self.local()?;
            if has(calendar.month, local.month()) {
                return Some(true);
            }
            if self.begin_truncation() {
                self.at = self.instant(local.date().first_of_month(), 0, MIDNIGHT)?;
                local = self.local()?;
            }
            let (year, month) = if local.month() == 12 {
                (local.year().checked_add(1)?, 1)
            } else {
                (local.year(), local.month() + 1)
            };
            self.at = self.instant(
                Date::new(year, month, 1).ok()?,
                i64::from(local.day()) - 1,
                local.time(),
            )?;
            if self.local()?.month() == 1 {
                return Some(false);
            }
        }
    }

    fn seek_day(&mut self, calendar: &Calendar) -> Option<bool> {
        loop {
            let mut local = self.local()?;
            if day_matches(calendar, local.date()) {
                return Some(true);
            }
            if self.begin_truncation() {
                self.at = self.instant(local.date(), 0, MIDNIGHT)?;
                local = self.local()?;
            }
            let before = self.at;
            self.at = self.instant(local.date(), 1, local.time())?;
            // If a clock change moved the start of the day, move to its first hour.
            let hour = i64::from(self.local()?.hour());
            if hour > 12 {
                self.at += (24 - hour) * HOUR;
            } else {
                self.at -= hour * HOUR;
            }
            // A time zone may skip a whole day (Samoa, 30 December 2011). `robfig/cron` loops forever in this case.
            if self.at <= before {
                self.at = before + DAY;
            }
            if self.local()?.day() == 1 {
                return Some(false);
            }
        }
    }

    fn seek_hour(&mut self, calendar: &Calendar) -> Option<bool> {
        loop {
            let local = self.local()?;
            if has(calendar.hour, local.hour()) {
                return Some(true);
            }
            if self.begin_truncation() {
                self.at = self.instant(local.date(), 0, Time::new(local.hour(), 0, 0, 0).ok()?)?;
            }
            self.at += HOUR;
            if self.local()?.hour() == 0 {
                return Some(false);
            }
        }
    }

    fn seek_minute(&mut self, calendar: &Calendar) -> Option<bool> {
        loop {
            if has(calendar.minute, self.local()?.minute()) {
                return Some(true);
            }
            if self.begin_truncation() {
                self.at -= self.at.rem_euclid(MINUTE);
            }
            self.at += MINUTE;
            if self.local()?.minute() == 0 {
                return Some(false);
            }
        }
    }

    fn seek_second(&mut self) -> Option<bool> {
        loop {
            if self.local()?.second() == 0 {
                return Some(true);
            }
            self.begin_truncation();
            self.at += 1;
            if self.local()?.second() == 0 {
                return Some(false);
            }
        }
    }

    /// Returns whether the caller has to set the smaller units to their first value. True only for the first call.
    fn begin_truncation(&mut self) -> bool {
        !std::mem::replace(&mut self.truncated, true)
    }

    /// Returns the timestamp of a local time, `days` after `day`. Times that a clock change skips or repeats are
    /// resolved as in Go's `time.Date`.
    fn instant(&self, day: Date, days: i64, time: Time) -> Option<i64> {
        let day = day
            .checked_add(jiff::Span::new().try_days(days).ok()?)
            .ok()?;
        let as_utc = TimeZone::UTC
            .to_timestamp(DateTime::from_parts(day, time))
            .ok()?
            .as_second();
        let offset = |at: i64| {
            Some(i64::from(
                self.zone
                    .to_offset(Timestamp::from_second(at).ok()?)
                    .seconds(),
            ))
        };
        Some(as_utc - offset(as_utc - offset(as_utc)?)?)
    }
}

const MIDNIGHT: Time = Time::midnight();

pub(super) fn has(bits: u64, value: i8) -> bool {
    u32::try_from(value).is_ok_and(|value| bits & 1_u64.wrapping_shl(value) != 0)
}

/// If both day fields are restricted, one of them must match. If one is `*`, both must.
pub(super) fn day_matches(calendar: &Calendar, day: Date) -> bool {
    let in_month = has(calendar.day_of_month, day.day());
    let in_week = has(calendar.day_of_week, day.weekday().to_sunday_zero_offset());
    if (calendar.day_of_month | calendar.day_of_week) & STAR != 0 {
        in_month && in_week
    } else {
        in_month || in_week
    }
}

//! Finds windows that are open at other times than their schedules suggest.
//!
//! As in KEDA, a window is open while the next end comes before the next start. That surprises people unless starts and
//! ends alternate.

use jiff::Timestamp;
use jiff::ToSpan;
use jiff::civil::{Date, DateTime, date};
use jiff::tz::TimeZone;

use super::next::{day_matches, has};
use super::{Calendar, STAR, Schedule};

/// The first day that is examined, a Monday. Triggers are built without a clock.
const FIRST_DAY: Date = date(2029, 1, 1);
/// Number of days that are examined. They include a leap day.
const DAYS: usize = 4 * 366;

/// Returns a warning for a window with these schedules, each with its text. `None` if it does what they suggest.
pub(crate) fn window_warning(start: (&Schedule, &str), end: (&Schedule, &str)) -> Option<String> {
    let has_one_zone = start.0.zone == end.0.zone;
    let (start, end) = (Field::new("start", start), Field::new("end", end));
    if start.never_occurs() {
        return Some(start.describe_never("always"));
    }
    if end.never_occurs() {
        return Some(end.describe_never("never"));
    }
    has_one_zone.then(|| unequal_days(&start, &end))?
}

/// Describes the first two starts or ends in a row. Only for schedules with one time of day.
fn unequal_days(start: &Field<'_>, end: &Field<'_>) -> Option<String> {
    let (opens, closes) = (start.time_of_day()?, end.time_of_day()?);
    if opens == closes || start.days() == end.days() {
        return None;
    }
    let overnight = closes < opens;
    let mut daily = [(opens, start, true), (closes, end, false)];
    daily.sort_by_key(|(time, ..)| *time);
    let edges = FIRST_DAY.series(1.day()).take(DAYS).flat_map(|day| {
        let today = daily
            .into_iter()
            .filter(move |(_, field, _)| field.occurs_on(day));
        today.map(move |((hour, minute), _, is_start)| (day.at(hour, minute, 0, 0), is_start))
    });
    let edges: Vec<_> = edges.skip_while(|(_, is_start)| !is_start).collect();
    let twice = edges.windows(2).position(|pair| pair[0].1 == pair[1].1)?;
    let (first, is_start) = edges[twice];
    let (last, _) = *edges[twice..]
        .iter()
        .take_while(|edge| edge.1 == is_start)
        .last()?;
    let format = if start.is_weekly() && end.is_weekly() {
        "%A %H:%M"
    } else {
        "%-d %B %Y %H:%M"
    };
    let show = |time: DateTime| time.strftime(format).to_string();
    let (effect, meant) = if is_start {
        let effect = format!(
            "does not open on {}, but only on {}",
            show(first),
            show(last)
        );
        (effect, start.with_days_of(end, -i8::from(overnight)))
    } else {
        // The first edge is a start, so one precedes the first of these ends.
        let opened = edges[twice - 1].0;
        let effect = format!("stays open from {} until {}", show(opened), show(last));
        (effect, end.with_days_of(start, i8::from(overnight)))
    };
    Some(format!(
        "start {:?} and end {:?} have different days, so the window {effect}, as in KEDA{}",
        start.text,
        end.text,
        meant.unwrap_or_default()
    ))
}

/// `start` or `end`.
struct Field<'a> {
    name: &'static str,
    text: &'a str,
    calendar: &'a Calendar,
}

impl<'a> Field<'a> {
    fn new(name: &'static str, (schedule, text): (&'a Schedule, &'a str)) -> Self {
        Self {
            name,
            text,
            calendar: &schedule.calendar,
        }
    }

    fn never_occurs(&self) -> bool {
        super::next::first_after(self.calendar, Timestamp::UNIX_EPOCH, &TimeZone::UTC).is_none()
    }

    fn occurs_on(&self, day: Date) -> bool {
        has(self.calendar.month, day.month()) && day_matches(self.calendar, day)
    }

    /// Returns hour and minute, if there is only one of each.
    fn time_of_day(&self) -> Option<(i8, i8)> {
        let only = |bits: u64| {
            i8::try_from(bits.trailing_zeros())
                .ok()
                .filter(|_| bits.is_power_of_two())
        };
        only(self.calendar.hour).zip(only(self.calendar.minute))
    }

    fn is_weekly(&self) -> bool {
        self.calendar.day_of_month & self.calendar.month & STAR != 0
    }

    /// Returns the text of the day of month, the month and the day of week.
    fn days(&self) -> Vec<&'a str> {
        let mut words: Vec<_> = self.text.split_whitespace().collect();
        words.split_off(words.len().saturating_sub(3))
    }

    fn describe_never(&self, open: &str) -> String {
        let mut days = self.days();
        let mut meant = String::new();
        // Days such as 30 February stand for the end of the month.
        if self.calendar.day_of_month.trailing_zeros() >= 30
            && let Some(day) = days.first_mut()
        {
            *day = if has(self.calendar.month, 2) {
                "28"
            } else {
                "30"
            };
            meant = self.suggest(&days);
        }
        format!(
            "{} {:?} never occurs, so the window is {open} open, as in KEDA{meant}",
            self.name, self.text
        )
    }

    /// Suggests this schedule with the days of `other`, each `shift` days later.
    fn with_days_of(&self, other: &Self, shift: i8) -> Option<String> {
        if shift == 0 {
            return Some(self.suggest(&other.days()));
        }
        let weekdays =
            (0..7_i8).filter(|day| has(other.calendar.day_of_week, (day - shift).rem_euclid(7)));
        let weekdays: Vec<_> = weekdays.map(|day| day.to_string()).collect();
        other
            .is_weekly()
            .then(|| self.suggest(&["*", "*", &weekdays.join(",")]))
    }

    /// Suggests this schedule with other `days`.
    fn suggest(&self, days: &[&str]) -> String {
        let mut words: Vec<_> = self.text.split_whitespace().collect();
        words.truncate(words.len().saturating_sub(days.len()));
        words.extend(days);
        format!("; did you mean {} {:?}?", self.name, words.join(" "))
    }
}

//! Parsing of schedules.

use jiff::tz::TimeZone;

use super::{Calendar, CronError, STAR, Schedule};

/// Values of one of the five fields of a schedule.
struct Unit {
    field: &'static str,
    low: u32,
    high: u32,
    /// Names of the values, beginning with the one for `low`. Empty if the values have no names.
    names: &'static [&'static str],
}

const MINUTE: Unit = Unit {
    field: "minute",
    low: 0,
    high: 59,
    names: &[],
};
const HOUR: Unit = Unit {
    field: "hour",
    low: 0,
    high: 23,
    names: &[],
};
const DAY_OF_MONTH: Unit = Unit {
    field: "day of month",
    low: 1,
    high: 31,
    names: &[],
};
const MONTH: Unit = Unit {
    field: "month",
    low: 1,
    high: 12,
    names: &[
        "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
    ],
};
const DAY_OF_WEEK: Unit = Unit {
    field: "day of week",
    low: 0,
    high: 6,
    names: &["sun", "mon", "tue", "wed", "thu", "fri", "sat"],
};

/// Returns the IANA time zone `name`. An empty name and `Local` mean UTC, as in KEDA's container.
#[must_use]
pub fn time_zone(name: &str) -> Option<TimeZone> {
    match name {
        "" | "UTC" | "Local" => Some(TimeZone::UTC),
        name => TimeZone::get(name).ok(),
    }
}

/// Parses a schedule. Descriptors such as `@daily` are refused.
pub(super) fn schedule(text: &str) -> Result<Schedule, CronError> {
    if text.is_empty() {
        return Err(CronError::Empty);
    }
    let (zone, text) = match text
        .strip_prefix("TZ=")
        .or_else(|| text.strip_prefix("CRON_TZ="))
    {
        Some(rest) => {
            let (name, rest) = rest.split_once(' ').ok_or(CronError::Empty)?;
            let zone = time_zone(name).ok_or_else(|| CronError::Zone(name.to_owned()))?;
            // As in Go, a schedule with the zone "Local" uses the zone of the caller.
            let zone = (name != "Local").then_some(zone);
            (zone, rest.trim())
        }
        None => (None, text),
    };
    if text.starts_with('@') {
        return Err(CronError::Descriptor(text.to_owned()));
    }
    let calendar = calendar(text)?;
    Ok(Schedule { calendar, zone })
}

fn calendar(text: &str) -> Result<Calendar, CronError> {
    let fields: Vec<&str> = text.split_whitespace().collect();
    let [minute, hour, day_of_month, month, day_of_week] = fields[..] else {
        return Err(CronError::FieldCount(fields.len()));
    };
    Ok(Calendar {
        minute: parse_field(minute, &MINUTE)?,
        hour: parse_field(hour, &HOUR)?,
        day_of_month: parse_field(day_of_month, &DAY_OF_MONTH)?,
        month: parse_field(month, &MONTH)?,
        day_of_week: parse_field(day_of_week, &DAY_OF_WEEK)?,
    })
}

/// Returns the bit set of a field. Empty list elements are skipped, so that a field of commas matches nothing.
fn parse_field(field: &str, unit: &Unit) -> Result<u64, CronError> {
    field
        .split(',')
        .filter(|part| !part.is_empty())
        .try_fold(0, |bits, part| Ok(bits | parse_range(part, unit)?))
}

/// Returns the bit set of one list element: a value, a range, `*` or `?`, with an optional step.
fn parse_range(part: &str, unit: &Unit) -> Result<u64, CronError> {
    let error = || CronError::Part {
        field: unit.field,
        part: part.to_owned(),
        low: unit.low,
        high: unit.high,
    };
    let (span, step) = match part.split('/').collect::<Vec<_>>()[..] {
        [span] => (span, None),
        [span, step] => (
            span,
            Some(
                parse_number(step)
                    .filter(|step| *step > 0)
                    .ok_or_else(error)?,
            ),
        ),
        _ => return Err(error()),
    };
    let ends: Vec<&str> = span.split('-').collect();
    let (first, last, star) = match ends[..] {
        // As in robfig/cron, anything after a star is ignored, and a star with a step above 1 restricts the schedule.
        ["*" | "?", ..] => (unit.low, unit.high, step.is_none_or(|step| step == 1)),
        [first] => {
            let first = unit.value(first).ok_or_else(error)?;
            (first, if step.is_some() { unit.high } else { first }, false)
        }
        [first, last] => (
            unit.value(first).ok_or_else(error)?,
            unit.value(last).ok_or_else(error)?,
            false,
        ),
        _ => return Err(error()),
    };
    if first < unit.low || last > unit.high || first > last {
        return Err(error());
    }
    let step = usize::try_from(step.unwrap_or(1)).unwrap_or(usize::MAX);
    let bits = (first..=last)
        .step_by(step)
        .fold(0, |bits, value| bits | 1 << value);
    Ok(if star { bits | STAR } else { bits })
}

impl Unit {
    /// Parses the name or the number of a value. The number may be out of range.
    fn value(&self, text: &str) -> Option<u32> {
        let low = self.low;
        match self
            .names
            .iter()
            .position(|name| name.eq_ignore_ascii_case(text))
        {
            Some(position) => u32::try_from(position).ok().map(|position| position + low),
            None => parse_number(text).and_then(|number| u32::try_from(number).ok()),
        }
    }
}

/// Parses a whole number up to `i64::MAX`, as `strconv.Atoi` does. A plus sign and leading zeros are allowed.
fn parse_number(text: &str) -> Option<u64> {
    let number: u64 = text.parse().ok()?;
    (number <= i64::MAX.unsigned_abs()).then_some(number)
}

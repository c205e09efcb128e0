//! Parses the values of options.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::duration;

/// Splits `KEY=VALUE,...`.
pub(crate) fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let parts = text
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty());
    parts.map(|part| part.split_once('=').unwrap_or((part, "")))
}

pub(crate) fn duration_in(
    text: &str,
    allowed: RangeInclusive<Duration>,
) -> Result<Duration, String> {
    let time = duration::parse(text).ok();
    time.filter(|time| allowed.contains(time)).ok_or_else(|| {
        let [least, most] = [*allowed.start(), *allowed.end()].map(duration::format);
        format!("{text:?} is not allowed: it must be a duration from {least} to {most}")
    })
}

pub(crate) fn parse_window(text: &str) -> Result<Duration, String> {
    duration_in(text, Duration::from_millis(200)..=Duration::from_secs(600))
}

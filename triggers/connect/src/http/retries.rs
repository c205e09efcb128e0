//! Which requests are repeated, and when.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::rfc2822::DateTimeParser;
use jiff::tz::Offset;

use super::Response;
use crate::timeout::time_left;

/// Longest delay before each further attempt. The SDKs of AWS and Vault make as many.
const BACKOFF_MILLIS: [u64; 2] = [250, 1_000];
/// Maximum delay of an attempt. A poll that waits keeps its place among those that may run.
const MAX_DELAY: Duration = Duration::from_secs(5);

/// Returns the delays before further attempts. They are random, so that polls which failed together return apart.
pub(super) fn backoff() -> impl Iterator<Item = Duration> {
    BACKOFF_MILLIS
        .map(|millis| Duration::from_millis(fastrand::u64(millis / 2..=millis)))
        .into_iter()
}

/// Whether an attempt that starts after `delay` and takes `duration` leaves the poll half of its remaining time, for its
/// other requests and servers. Work without a timeout never waits: the delivery of events has its own retries.
pub(super) fn has_time_for(delay: Duration, duration: Duration) -> bool {
    delay <= MAX_DELAY && time_left().is_some_and(|left| delay + duration <= left / 2)
}

/// Whether another attempt may succeed, and does no harm.
pub(super) fn invites_retry(response: &Response, is_repeatable: bool) -> bool {
    match response.status().as_u16() {
        // A quota does not return within a second. Only the driver knows the unit of this header.
        429 => response.header::<String>("x-ratelimit-reset").is_none(),
        502 | 503 => true,
        // The server may have done the work, or may still be doing it.
        408 | 500 | 504 => is_repeatable,
        _ => false,
    }
}

/// Returns the time for which the server wants no requests.
pub(super) fn retry_after(response: &Response, now: Timestamp) -> Option<Duration> {
    // Some rate limiters set the header on every response. With 202 or a redirect, it is about one result.
    if !matches!(response.status().as_u16(), 403 | 429 | 500..) {
        return None;
    }
    let number = |name: &str, per_second: f64| {
        let count = response
            .header::<f64>(name)
            .filter(|count| count.is_finite() && *count >= 0.0)?;
        Some(Duration::try_from_secs_f64(count / per_second).unwrap_or(Duration::MAX))
    };
    let date = |name: &str| parse_date(&response.header::<String>(name)?);
    number("retry-after-ms", 1e3)
        .or_else(|| number("x-ms-retry-after-ms", 1e3))
        .or_else(|| number("retry-after", 1.0))
        .or_else(|| {
            // The server's clock may differ from ours.
            let rest = date("retry-after")?.duration_since(date("date").unwrap_or(now));
            Some(rest.try_into().unwrap_or_default())
        })
}

/// Parses the three forms of RFC 9110, section 5.6.7.
fn parse_date(text: &str) -> Option<Timestamp> {
    DateTimeParser::new()
        .parse_timestamp(text)
        .ok()
        .or_else(|| {
            let obsolete = ["%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"];
            let time = obsolete
                .iter()
                .find_map(|format| DateTime::strptime(format, text).ok())?;
            Offset::UTC.to_timestamp(time).ok()
        })
}

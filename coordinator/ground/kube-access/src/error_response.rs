//! What the API server says when a request fails: why, and how long to wait.

use std::time::Duration;

use http::HeaderMap;
use http::header::RETRY_AFTER;

/// Delay when a server throttles without a Retry-After header.
pub const DEFAULT_RETRY_AFTER: Duration = Duration::from_secs(1);
/// Maximum delay that is accepted. A misconfigured server could otherwise stop scaling for hours.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);

/// Returns the requested delay, at most 60 s. Returns `None` if the header is missing or holds a date, which the API
/// server never sends.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers
        .get(RETRY_AFTER)?
        .to_str()
        .ok()?
        .trim()
        .parse()
        .ok()?;
    Some(Duration::from_secs(seconds).min(MAX_RETRY_AFTER))
}

/// Returns the `message` of a body that is a Status.
pub fn status_message(body: &[u8]) -> Option<String> {
    let status: serde_json::Value = serde_json::from_slice(body).ok()?;
    status["message"].as_str().map(str::to_owned)
}

//! How soon a target is evaluated and written again.

use std::time::Duration;

/// Minimum time until a target is evaluated for a deadline. A time that has passed must not cause a busy loop.
pub const MIN_DEADLINE_WAIT: Duration = Duration::from_millis(100);

/// Returns the minimum time between two writes of a target's scale. It is short if HTTP requests wait for more pods.
#[must_use]
pub fn write_interval(has_held_requests: bool, scales_down: bool) -> Duration {
    if has_held_requests && !scales_down {
        Duration::from_millis(100)
    } else {
        Duration::from_secs(1)
    }
}

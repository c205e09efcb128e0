//! Timeouts that name the step which took too long.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

use crate::poll_error::PollError;
use crate::step::{CURRENT, Step};

tokio::task_local! {
    /// When the first of the task's timeouts ends.
    static DEADLINE: Instant;
}

/// Returns the time until [`within`] cancels the caller, or `None` outside of it.
pub(crate) fn time_left() -> Option<Duration> {
    DEADLINE
        .try_with(|deadline| deadline.saturating_duration_since(Instant::now()))
        .ok()
}

/// Runs `work` for at most `timeout`.
///
/// # Errors
/// That of `work`, or [`PollError::Timeout`].
pub fn within<T>(
    source_name: &'static str,
    timeout: Duration,
    work: impl Future<Output = Result<T, PollError>>,
) -> impl Future<Output = Result<T, PollError>> {
    // Otherwise each of the blocks below would have room for a copy.
    let work = Box::pin(work);
    let limited = async move {
        // A tenant's timeout could overflow the clock.
        let outer = time_left().unwrap_or(Duration::from_secs(86_400));
        let work = DEADLINE.scope(Instant::now() + timeout.min(outer), work);
        let result = tokio::time::timeout(timeout, work).await;
        result.unwrap_or_else(|_| {
            Err(PollError::Timeout {
                source_name,
                step: CURRENT.with(Cell::get),
                waited: timeout,
            })
        })
    };
    async move {
        let is_nested = CURRENT.try_with(Cell::get).is_ok();
        if is_nested {
            limited.await
        } else {
            CURRENT.scope(Cell::new(Step::Query), limited).await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_outer_timeout_names_the_step_of_the_inner_work() {
        let stuck = within::<()>("broker", Duration::from_secs(9), async {
            Step::Connect.begin();
            std::future::pending().await
        });
        let error = within("kafka", Duration::from_secs(1), stuck)
            .await
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "connect: kafka did not respond within 1000 ms; check the address, firewalls and NetworkPolicies"
        );
    }
}

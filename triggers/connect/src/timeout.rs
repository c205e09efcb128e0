//! Timeouts that name the step which took too long.

use std::cell::Cell;
use std::time::Duration;

use crate::poll_error::PollError;
use crate::step::{CURRENT, Step};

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

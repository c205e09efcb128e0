//! Ends a query that no poll waits for. A server goes on with it even if the connection is closed.

use std::time::Duration;

use neap_connect::PollError;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// A load balancer may pass a request to another server, and a request may overtake its query.
const ATTEMPTS: usize = 12;
const PAUSE: Duration = Duration::from_millis(400);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// Less than the pool allows, so that a failure is logged.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(9);

/// Sends `request` until the query has `ended`.
pub(crate) async fn request_until<F: Future<Output = Result<(), PollError>>>(
    request: impl Fn() -> F,
    ended: impl Future,
) {
    let first_is_done = Notify::new();
    let ended = async {
        // A broken connection also counts as the end, while its query may still run.
        first_is_done.notified().await;
        ended.await;
    };
    let requests = async {
        for _ in 0..ATTEMPTS {
            // More refused logins could lock the account.
            if let Ok(Err(PollError::Login { .. })) = timeout(REQUEST_TIMEOUT, request()).await {
                return;
            }
            first_is_done.notify_one();
            sleep(PAUSE).await;
        }
    };
    tokio::select! {
        () = ended => {}
        _ = timeout(TOTAL_TIMEOUT, requests) => tracing::info!("an SQL query was not cancelled; it may still run"),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stuck_request_is_repeated_until_the_query_ends() {
        for (seconds, expected) in [(4, 1), (6, 2)] {
            let sent = Cell::new(0);
            let stuck = || {
                sent.set(sent.get() + 1);
                std::future::pending()
            };
            let cancelling = request_until(stuck, sleep(Duration::from_secs(seconds)));
            timeout(Duration::from_secs(seconds + 1), cancelling)
                .await
                .unwrap();
            assert_eq!(sent.get(), expected);
        }
    }
}

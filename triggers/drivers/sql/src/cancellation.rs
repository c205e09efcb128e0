//! Ends a query that no poll waits for. A server goes on with it even if the connection is closed.

use std::pin::pin;
use std::time::Duration;

use neap_connect::PollError;

/// A load balancer may pass a request to another server, and a request may overtake its query.
const ATTEMPTS: usize = 12;
const PAUSE: Duration = Duration::from_millis(400);

/// Sends `request` until the query has `ended`.
pub(crate) async fn request_until<F: Future<Output = Result<(), PollError>>>(
    request: impl Fn() -> F,
    ended: impl Future,
) {
    let mut ended = pin!(ended);
    for _ in 0..ATTEMPTS {
        // More refused logins could lock the account.
        if let Err(PollError::Login { .. }) = request().await {
            return;
        }
        if tokio::time::timeout(PAUSE, &mut ended).await.is_ok() {
            return;
        }
    }
}

//! Logins at one of several servers.

use std::time::Duration;

use neap_connect::{PollError, Server, first_available, within};

const SERVER_TIMEOUT: Duration = Duration::from_secs(10);

/// Like [`first_available`], but also passes over a frozen server. A single server has all the time of the poll.
pub(crate) async fn first_responding<'a, T, F: Future<Output = Result<T, PollError>>>(
    servers: &'a [Server],
    log_in: impl Fn(&'a Server) -> F,
) -> Result<T, PollError> {
    let timeout = if servers.len() > 1 {
        SERVER_TIMEOUT
    } else {
        Duration::MAX
    };
    first_available(servers, |server| {
        within(server.source_name, timeout, log_in(server))
    })
    .await
}

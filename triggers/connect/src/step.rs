//! The steps of a poll, which errors name.

use std::cell::Cell;
use std::fmt;

tokio::task_local! {
    /// The step that the task is in. A timeout cancels the code that knows it.
    pub(crate) static CURRENT: Cell<Step>;
}

/// One step on the way from a trigger to its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Resolving the name of the server.
    Dns,
    /// Opening the connection.
    Connect,
    /// The TLS handshake.
    Tls,
    /// Proving the identity of the client.
    Login,
    /// Asking for the value.
    Query,
    /// Finding the value in the response.
    Parse,
}

impl Step {
    /// Attributes timeouts of this task to the step, until the next one begins.
    pub fn begin(self) {
        // Fails if the task has no timeout.
        let _ = CURRENT.try_with(|current| current.set(self));
    }

    /// Attributes timeouts to the step while `work` runs, and then to the former step again.
    pub(crate) async fn during<T>(self, work: impl Future<Output = T>) -> T {
        let former = CURRENT.try_with(|current| current.replace(self));
        let result = work.await;
        former.unwrap_or(self).begin();
        result
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Dns => "DNS",
            Self::Connect => "connect",
            Self::Tls => "TLS",
            Self::Login => "login",
            Self::Query => "query",
            Self::Parse => "parse",
        })
    }
}

//! The port through which the page reaches a coordinator.

use futures::future::BoxFuture;
use neap_console::error::CliError;
use serde_json::Value;

/// The HTTP API of a coordinator, with the rights of the user.
pub trait Source: Send + Sync {
    /// Requests `path`, which starts with a slash. Returns `None` if the coordinator answers that it does not exist.
    fn get<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<Option<Value>, CliError>>;

    /// Returns the namespace to show if the user may not see all.
    fn own_namespace(&self) -> Option<&str>;
}

#[cfg(test)]
pub(crate) mod fake {
    use std::sync::Arc;
    use std::time::Duration;

    use parking_lot::Mutex;

    use super::*;

    type Respond = fn(&str) -> Result<Option<Value>, CliError>;

    /// A fake coordinator, for a user of the namespace `shop`.
    pub(crate) struct FakeSource {
        pub(crate) respond: Mutex<Respond>,
        pub(crate) delay: Mutex<Duration>,
        pub(crate) requests: Mutex<Vec<String>>,
    }

    impl FakeSource {
        pub(crate) fn new(respond: Respond) -> Arc<Self> {
            Arc::new(Self {
                respond: Mutex::new(respond),
                delay: Mutex::default(),
                requests: Mutex::default(),
            })
        }
    }

    impl Source for FakeSource {
        fn get<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<Option<Value>, CliError>> {
            self.requests.lock().push(path.to_owned());
            let (answer, delay) = (self.respond.lock()(path), *self.delay.lock());
            Box::pin(async move {
                tokio::time::sleep(delay).await;
                answer
            })
        }

        fn own_namespace(&self) -> Option<&str> {
            Some("shop")
        }
    }
}

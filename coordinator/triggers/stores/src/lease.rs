//! Caches the parameters of a source for all triggers that use it, and detects their rotation.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use neap_connect::{PollError, within};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::store::{Store, StoreError};

/// Maximum time for all requests of one source.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Minimum time between two reads of a source.
const MIN_AGE: Duration = Duration::from_secs(10);

type Parameters = Arc<[(String, String)]>;

pub(crate) struct CachedStore {
    field: &'static str,
    store: Box<dyn Store>,
    last: Mutex<Option<LastRead>>,
}

struct LastRead {
    result: Result<Parameters, StoreError>,
    at: Instant,
    max_age: Duration,
    is_dynamic: bool,
}

impl LastRead {
    /// A stored secret may have an address too, so its rotation can explain any error.
    fn is_due(&self, error: Option<&PollError>) -> bool {
        let is_suspect = error.is_some_and(|error| error.suggests_rotation() || !self.is_dynamic);
        let age = self.at.elapsed();
        age >= MIN_AGE && (is_suspect || age >= self.max_age)
    }
}

impl CachedStore {
    pub(crate) fn new(field: &'static str, store: impl Store + 'static) -> Self {
        Self {
            field,
            store: Box::new(store),
            last: Mutex::default(),
        }
    }

    pub(crate) async fn lease(self: Arc<Self>) -> Result<Lease, StoreError> {
        let parameters = self.current(&mut *self.last.lock().await, None).await?;
        Ok(Lease {
            source: self,
            parameters,
        })
    }

    /// While the source fails, the parameters that it gave before stay in use.
    async fn current(
        &self,
        last: &mut Option<LastRead>,
        error: Option<&PollError>,
    ) -> Result<Parameters, StoreError> {
        if let Some(last) = last.as_ref().filter(|last| !last.is_due(error)) {
            return last.result.clone();
        }
        let fetched = within(self.field, TIMEOUT, async { Ok(self.store.fetch().await) }).await;
        let read = match fetched.unwrap_or_else(|timeout| Err(timeout.into())) {
            Ok(fetched) => LastRead {
                result: Ok(fetched.parameters.into()),
                at: Instant::now(),
                max_age: fetched.max_age,
                is_dynamic: fetched.is_dynamic,
            },
            Err(error) => {
                tracing::warn!(source = self.field, %error, "cannot read parameters");
                LastRead {
                    result: last.take().and_then(|last| last.result.ok()).ok_or(error),
                    at: Instant::now(),
                    max_age: MIN_AGE,
                    is_dynamic: false,
                }
            }
        };
        last.insert(read).result.clone()
    }
}

/// The parameters that a source had when a trigger was built. The source stays cached while it has a lease.
#[derive(Clone)]
pub struct Lease {
    source: Arc<CachedStore>,
    parameters: Parameters,
}

impl Lease {
    /// Names and values.
    #[must_use]
    pub fn parameters(&self) -> &[(String, String)] {
        &self.parameters
    }

    /// Returns whether the source has other parameters by now. Reads them if they are old, or could have caused the
    /// `error` of the last poll.
    ///
    /// Returns false while another caller reads them, so that callers do not pile up at a slow source.
    pub async fn has_changed(&self, error: Option<&PollError>) -> bool {
        let Ok(mut last) = self.source.last.try_lock() else {
            return false;
        };
        let current = self.source.current(&mut last, error).await;
        current.is_ok_and(|current| current != self.parameters)
    }
}

impl PartialEq for Lease {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.source, &other.source) && self.parameters == other.parameters
    }
}

impl Eq for Lease {}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Lease").field(&self.source.field).finish()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::store::{Fetch, Fetched, MAX_AGE};

    const MOVED: PollError = PollError::Unresolved {
        source_name: "test",
    };

    /// Returns one password after the other. `None` is a failure.
    struct Passwords(parking_lot::Mutex<std::slice::Iter<'static, Option<&'static str>>>);

    impl Store for Passwords {
        fn fetch(&self) -> Fetch<'_> {
            Box::pin(async {
                let mut fetched = Fetched::new(MAX_AGE);
                fetched.add("password", *self.0.lock().next().expect("no further read"))?;
                Ok(fetched)
            })
        }
    }

    async fn lease(passwords: &'static [Option<&str>]) -> Lease {
        let store = CachedStore::new("test", Passwords(passwords.iter().into()));
        Arc::new(store).lease().await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn failing_parameters_are_read_again_early_and_once_for_all_triggers() {
        let lease = lease(&[Some("old"), Some("new")]).await;
        assert!(!lease.has_changed(Some(&MOVED)).await);
        advance(MIN_AGE).await;
        assert!(!lease.has_changed(None).await);
        assert!(lease.has_changed(Some(&MOVED)).await);
        assert!(lease.has_changed(None).await);
        assert_eq!(lease.source.lease().await.unwrap().parameters[0].1, "new");
    }

    #[tokio::test(start_paused = true)]
    async fn parameters_outlast_a_failure_of_their_source() {
        let lease = lease(&[Some("old"), None, Some("new")]).await;
        advance(MAX_AGE).await;
        assert_eq!(lease.source.clone().lease().await.unwrap(), lease);
        advance(MIN_AGE).await;
        assert!(lease.has_changed(None).await);
    }
}

//! Credentials that expire.

use std::sync::Arc;
use std::time::Duration;

use neap_units::clock::{Clock, SystemClock};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::background::BackgroundSlot;
use crate::lookups::NamespaceId;
use crate::metrics::count_failed_renewal;
use crate::poll_error::PollError;
use crate::step::Step;
use crate::timeout::within;
use crate::traffic;

/// Longer lifetimes, which a server may claim, count as this one.
const MAX_LIFETIME: Duration = Duration::from_secs(86_400);
/// A credential is not used for this last part of its lifetime, or its last tenth. It must still be valid on arrival.
const EXPIRY_MARGIN: Duration = Duration::from_secs(30);
/// Time between attempts to renew a credential that is still valid, as in Azure's SDK.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum duration of a renewal in a task of its own.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(60);
/// Name of the server in errors.
const ISSUER: &str = "the issuer of the credentials";

/// Returns the time for signatures. It is never simulated, because real servers compare it with their own.
#[must_use]
pub fn signing_time() -> jiff::Timestamp {
    SystemClock.wall()
}

/// Access keys of AWS.
#[derive(Clone, Default)]
pub struct AwsKeys {
    /// Access key ID.
    pub id: String,
    /// Secret access key.
    pub secret: String,
    /// Empty for permanent keys.
    pub session_token: String,
}

/// Caches a credential. Renews it after three quarters of its lifetime, and goes on using it while that fails.
pub struct Expiring<T> {
    state: Mutex<State<T>>,
    /// The result of the latest renewal, for those who have waited for it. Locked during a renewal.
    outcome: tokio::sync::Mutex<Option<Result<T, PollError>>>,
}

struct State<T> {
    cached: Option<Cached<T>>,
    /// Number of renewals that have ended.
    renewals: u64,
}

struct Cached<T> {
    credential: T,
    renew_at: Instant,
    expires_at: Instant,
}

enum Found<T> {
    Usable(T),
    /// The caller has to renew the credential.
    Due {
        valid: Option<T>,
        renewals: u64,
    },
}

impl<T> Default for Expiring<T> {
    fn default() -> Self {
        Self {
            state: Mutex::new(State {
                cached: None,
                renewals: 0,
            }),
            outcome: tokio::sync::Mutex::default(),
        }
    }
}

impl<T: Clone> Expiring<T> {
    /// Returns the cached credential, or the new one of `issue`, which also gives its lifetime.
    ///
    /// `issue` runs in a task that outlives the caller. Nobody waits for it while the
    /// cached credential is valid. While `namespace` has used its share of tasks, only an expired credential is
    /// renewed, by the caller.
    ///
    /// # Errors
    /// That of the renewal, if there is no valid credential.
    pub async fn get(
        self: &Arc<Self>,
        namespace: NamespaceId,
        issue: impl Future<Output = Result<(T, Duration), PollError>> + Send + 'static,
    ) -> Result<T, PollError>
    where
        T: Send + 'static,
    {
        let (valid, renewals) = match self.find() {
            Found::Usable(credential) => return Ok(credential),
            Found::Due { valid, renewals } => (valid, renewals),
        };
        let (cache, issue) = (self.clone(), within(ISSUER, RENEWAL_TIMEOUT, issue));
        let renewal = async move { cache.renew(renewals, issue).await };
        let slot = BackgroundSlot::take(namespace, "renewal of credentials");
        if let Some(valid) = valid {
            if let Some(slot) = slot {
                slot.spawn(async move { renewal.await.inspect_err(report_failure) });
            }
            return Ok(valid);
        }
        let Some(slot) = slot else {
            return Step::Login.during(renewal).await;
        };
        let task = slot.spawn(traffic::record(renewal));
        let ended = Step::Login.during(task).await;
        let (result, sent) =
            ended.map_err(|_| PollError::invalid(ISSUER, "the renewal ended without a result"))?;
        traffic::update(|traffic| traffic.requests.extend(sent.requests));
        result
    }

    /// Forgets a credential that a server has refused.
    pub fn discard(&self) {
        self.state.lock().cached = None;
    }

    fn find(&self) -> Found<T> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let valid = match state
            .cached
            .as_mut()
            .filter(|cached| now < cached.expires_at)
        {
            Some(cached) if now < cached.renew_at => {
                return Found::Usable(cached.credential.clone());
            }
            Some(cached) => {
                cached.renew_at = now + RENEWAL_INTERVAL;
                Some(cached.credential.clone())
            }
            None => None,
        };
        Found::Due {
            valid,
            renewals: state.renewals,
        }
    }

    /// Awaits `issue`, unless another renewal has ended since the caller counted `renewals`.
    async fn renew(
        &self,
        renewals: u64,
        issue: impl Future<Output = Result<(T, Duration), PollError>>,
    ) -> Result<T, PollError> {
        let mut outcome = self.outcome.lock().await;
        if let Some(result) = &*outcome
            && self.state.lock().renewals != renewals
        {
            return result.clone();
        }
        let started = Instant::now();
        let issued = issue.await.map_err(PollError::at_login);
        let mut state = self.state.lock();
        state.renewals += 1;
        if let Ok((credential, lifetime)) = &issued {
            let lifetime = MAX_LIFETIME.min(*lifetime);
            state.cached = Some(Cached {
                credential: credential.clone(),
                renew_at: started + lifetime * 3 / 4,
                expires_at: started + lifetime - EXPIRY_MARGIN.min(lifetime / 10),
            });
        }
        outcome
            .insert(issued.map(|(credential, _)| credential))
            .clone()
    }
}

/// No poll shows this failure before the credential expires, which may be hours later.
fn report_failure(error: &PollError) {
    count_failed_renewal();
    tracing::warn!(%error, "a credential was not renewed; it stays in use until it expires");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::background::MAX_TASKS;
    use crate::metrics::exported;

    #[tokio::test(start_paused = true)]
    async fn a_credential_is_replaced_before_it_expires() {
        let cache = Arc::new(Expiring::default());
        let get = |next: u32| {
            cache.get(NamespaceId::default(), async move {
                Ok((next, Duration::from_secs(100)))
            })
        };
        assert_eq!(get(1).await, Ok(1));
        tokio::time::advance(Duration::from_secs(74)).await;
        assert_eq!(get(2).await, Ok(1));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(get(3).await, Ok(1));
        tokio::task::yield_now().await;
        assert_eq!(get(4).await, Ok(3));
    }

    const HOUR: Duration = Duration::from_secs(3_600);

    async fn slowly(result: Result<u32, PollError>) -> Result<(u32, Duration), PollError> {
        tokio::time::sleep(Duration::from_secs(5)).await;
        Ok((result?, HOUR))
    }

    #[tokio::test(start_paused = true)]
    async fn a_credential_outlasts_renewals_that_fail_or_hang_until_it_expires() {
        let (cache, error) = (
            Arc::new(Expiring::default()),
            PollError::login("issuer", "away"),
        );
        let failing = || std::future::ready(Err(error.clone()));
        assert_eq!(
            cache.get(NamespaceId::default(), slowly(Ok(1))).await,
            Ok(1)
        );
        tokio::time::advance(HOUR * 3 / 4).await;
        assert_eq!(cache.get(NamespaceId::default(), failing()).await, Ok(1));
        assert_eq!(
            cache
                .get(NamespaceId::default(), async { Ok((2, HOUR)) })
                .await,
            Ok(1),
            "too soon"
        );
        tokio::time::sleep(RENEWAL_INTERVAL).await;
        assert_eq!(
            cache
                .get(NamespaceId::default(), std::future::pending())
                .await,
            Ok(1)
        );
        tokio::time::sleep(HOUR / 4).await;
        assert_eq!(
            cache.get(NamespaceId::default(), failing()).await,
            Err(error)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn one_renewal_serves_all_who_wait_after_its_caller_is_cancelled() {
        for result in [Ok(1), Err(PollError::login("issuer", "away"))] {
            let cache = Arc::new(Expiring::default());
            let get = |result| cache.get(NamespaceId::default(), slowly(result));
            let cancelled = within("source", Duration::from_secs(1), get(result.clone())).await;
            assert_eq!(cancelled.unwrap_err().step(), Some(Step::Login));
            let waiting = futures::join!(get(Ok(2)), get(Ok(3)));
            assert_eq!(waiting, (result.clone(), result.clone()));
            assert_eq!(get(Ok(4)).await, result.or(Ok(4)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn renewals_that_hang_are_limited_for_each_namespace_and_counted() {
        let [greedy, other] = ["greedy", "other"].map(NamespaceId::of);
        let caches = [(); MAX_TASKS].map(|()| Arc::new(Expiring::default()));
        for cache in &caches {
            cache
                .get(NamespaceId::default(), async { Ok((1, HOUR)) })
                .await
                .unwrap();
        }
        tokio::time::advance(HOUR * 3 / 4).await;
        for cache in &caches[1..] {
            assert_eq!(cache.get(greedy, std::future::pending()).await, Ok(1));
        }
        let running = caches
            .iter()
            .filter(|cache| Arc::strong_count(cache) > 1)
            .count();
        assert!((1..=MAX_TASKS / 2).contains(&running), "{running}");
        assert!(exported(r#"{limit="renewal of credentials"}"#) > 0);

        let empty = Arc::new(Expiring::default());
        assert_eq!(empty.get(greedy, slowly(Ok(3))).await, Ok(3));
        for (cache, namespace) in caches.iter().zip([other, greedy]) {
            for expected in [1, 2] {
                assert_eq!(cache.get(namespace, slowly(Ok(2))).await, Ok(expected));
                tokio::time::sleep(RENEWAL_TIMEOUT).await;
            }
        }
        assert!(exported("neap_trigger_renewal_failures_total") >= running as u64);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_renewal_ends_in_the_background() {
        let cache = Arc::new(Expiring::default());
        for (next, expected, rest) in [(1, 1, 2_700), (2, 1, 6), (3, 2, 0)] {
            assert_eq!(
                cache.get(NamespaceId::default(), slowly(Ok(next))).await,
                Ok(expected)
            );
            tokio::time::sleep(Duration::from_secs(rest)).await;
        }
    }
}

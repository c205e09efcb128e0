//! Credentials that expire.

use std::time::Duration;

use neap_units::clock::{Clock, SystemClock};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::poll_error::PollError;

/// Longer lifetimes, which a server may claim, count as this one.
const MAX_LIFETIME: Duration = Duration::from_secs(86_400);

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

/// Caches a credential for three quarters of its lifetime.
pub struct Expiring<T> {
    /// The credential, and when to replace it.
    cached: Mutex<Option<(T, Instant)>>,
    /// Lets concurrent polls wait for one request.
    issuing: tokio::sync::Mutex<()>,
}

impl<T> Default for Expiring<T> {
    fn default() -> Self {
        Self {
            cached: Mutex::default(),
            issuing: tokio::sync::Mutex::default(),
        }
    }
}

impl<T: Clone> Expiring<T> {
    /// Returns the cached credential, or awaits `issue` for a new one and its lifetime.
    ///
    /// # Errors
    /// That of `issue`.
    pub async fn get(
        &self,
        issue: impl Future<Output = Result<(T, Duration), PollError>>,
    ) -> Result<T, PollError> {
        let _issuing = self.issuing.lock().await;
        if let Some((credential, renew_at)) = &*self.cached.lock()
            && Instant::now() < *renew_at
        {
            return Ok(credential.clone());
        }
        let (credential, lifetime) = issue.await.map_err(PollError::at_login)?;
        let renew_at = Instant::now() + lifetime.min(MAX_LIFETIME) * 3 / 4;
        *self.cached.lock() = Some((credential.clone(), renew_at));
        Ok(credential)
    }

    /// Forgets a credential that a server has refused.
    pub fn discard(&self) {
        *self.cached.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_credential_is_replaced_before_it_expires() {
        let cache = Expiring::default();
        let get = |next: u32| cache.get(async move { Ok((next, Duration::from_secs(100))) });
        assert_eq!(get(1).await, Ok(1));
        tokio::time::advance(Duration::from_secs(74)).await;
        assert_eq!(get(2).await, Ok(1));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(get(3).await, Ok(3));
    }
}

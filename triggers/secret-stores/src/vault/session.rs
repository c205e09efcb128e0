//! One token, and the dynamic secrets and certificates that Vault has issued to it.

use std::collections::HashMap;
use std::time::Duration;

use neap_api::trigger_authentication::VaultSecret;
use neap_connect::{FieldError, PollError};
use tokio::time::Instant;

use super::client::{Token, VaultClient};
use super::secret::{certificate_request, lifetime, request_key, value};
use crate::store::{Fetched, MAX_AGE, MIN_AGE};

/// A token that Vault has refused from the start is replaced at this age: its role may have other policies by now.
const REFUSED_TOKEN_AGE: Duration = Duration::from_secs(600);

pub(super) struct Session {
    pub(super) token: Token,
    started: Instant,
    /// Whether all secrets were read once. Triggers may then be using what was issued.
    pub(super) has_worked: bool,
    /// By the number of the request. A read that fails later, or that is due for another secret, finds them here.
    issued: HashMap<usize, Issued>,
}

struct Issued {
    /// An error means that the response lacks a key. The next one would too.
    parameters: Result<Fetched, FieldError>,
    at: Instant,
    max_age: Duration,
    /// Age from which it is replaced if an event source refuses it. It doubles while that does not help.
    min_age: Duration,
}

impl Issued {
    fn is_due(&self, was_refused: bool) -> bool {
        let age = self.at.elapsed();
        age >= self.max_age || (was_refused && age >= self.min_age)
    }

    fn add_to(&self, fetched: &mut Fetched) -> Result<(), FieldError> {
        fetched.is_dynamic = true;
        let remaining = self.max_age.saturating_sub(self.at.elapsed());
        fetched.extend(self.parameters.as_ref().map_err(Clone::clone)?, remaining)
    }
}

impl Session {
    pub(super) fn new(token: Token) -> Self {
        Self {
            token,
            started: Instant::now(),
            has_worked: false,
            issued: HashMap::new(),
        }
    }

    /// Whether another token may be allowed what this one is not.
    pub(super) fn may_be_outdated(&self) -> bool {
        self.token.is_from_login && (self.has_worked || self.started.elapsed() >= REFUSED_TOKEN_AGE)
    }

    /// Reads `secrets`, in which those of one request are next to each other.
    pub(super) async fn read(
        &mut self,
        client: &VaultClient,
        secrets: &[VaultSecret],
        was_refused: bool,
    ) -> Result<Fetched, PollError> {
        // Vault revokes dynamic secrets together with the token that read them.
        let mut fetched = Fetched::new(self.token.remaining() / 2);
        // A certificate and its key, or a user and its password, must come from the same response.
        let requests: Vec<_> = secrets
            .chunk_by(|one, other| request_key(one) == request_key(other))
            .collect();
        for (number, secrets) in requests.into_iter().enumerate() {
            let former = self.issued.get(&number);
            if let Some(issued) = former.filter(|issued| !issued.is_due(was_refused)) {
                issued.add_to(&mut fetched)?;
                continue;
            }
            let min_age = former
                .filter(|_| was_refused)
                .map_or(MIN_AGE, |former| former.min_age.saturating_mul(2));
            let (first, token) = (&secrets[0], Some(self.token.text.as_str()));
            let response = client
                .call(&first.path, token, certificate_request(first))
                .await?;
            let mut parameters = Fetched::new(MAX_AGE);
            let added = secrets.iter().try_for_each(|secret| {
                let value = value(secret, &response["data"]);
                parameters.add(&secret.parameter, value.as_deref())
            });
            let parameters = added.map(|()| parameters);
            let Some(lifetime) = lifetime(first, &response) else {
                fetched.extend(&parameters?, MAX_AGE)?;
                continue;
            };
            let issued = self.issued.entry(number).insert_entry(Issued {
                parameters,
                at: Instant::now(),
                max_age: lifetime / 2,
                min_age,
            });
            issued.get().add_to(&mut fetched)?;
        }
        self.has_worked = true;
        Ok(fetched)
    }
}

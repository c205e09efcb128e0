//! Bearer tokens.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use jiff::Timestamp;
use reqwest::Request;
use reqwest::header::{AUTHORIZATION, HeaderName};

use crate::credentials::{Expiring, signing_time};
use crate::digest::Digest;
use crate::http::{Authorizer, secret_header};
use crate::lookups::{NamespaceId, SENDER};
use crate::poll_error::PollError;
use crate::recipients::Recipients;

/// A new token with its lifetime.
pub type Issued = Result<(String, Duration), PollError>;

/// Requests tokens.
pub trait TokenIssuer: Send + Sync {
    /// Requests a new token.
    fn issue(&self, now: Timestamp) -> BoxFuture<'_, Issued>;

    /// Returns for whose share renewals count. By default that is the sender of the HTTP request, so an issuer for
    /// [`Tokens::token_for`] has to say it.
    fn namespace(&self) -> Option<NamespaceId> {
        None
    }

    /// See [`Authorizer::credential`].
    fn credential(&self) -> Option<Digest> {
        None
    }
}

/// The tokens of one identity. Each is cached, and replaced before it expires.
pub struct Tokens {
    issuer: Arc<dyn TokenIssuer>,
    cache: Arc<Expiring<String>>,
    /// Set if the identity is the coordinator's.
    recipients: Option<Recipients>,
    header: HeaderName,
    header_value: fn(&str) -> String,
}

impl Tokens {
    /// Creates the tokens for credentials of a tenant.
    pub fn new(issuer: impl TokenIssuer + 'static) -> Self {
        Self {
            issuer: Arc::new(issuer),
            cache: Arc::default(),
            recipients: None,
            header: AUTHORIZATION,
            header_value: |token| format!("Bearer {token}"),
        }
    }

    /// Creates the tokens for an identity of the coordinator.
    pub(super) fn of_coordinator(
        issuer: impl TokenIssuer + 'static,
        cache: Arc<Expiring<String>>,
        recipients: Recipients,
    ) -> Self {
        Self {
            cache,
            recipients: Some(recipients),
            ..Self::new(issuer)
        }
    }

    /// Sends the tokens in another way than as `Authorization: Bearer`.
    #[must_use]
    pub fn in_header(self, header: HeaderName, header_value: fn(&str) -> String) -> Self {
        Self {
            header,
            header_value,
            ..self
        }
    }

    /// Returns a token for a server that does not use HTTP. The arguments are those of [`Recipients::check`].
    ///
    /// # Errors
    /// If the server must not receive the token, or none is issued.
    pub async fn token_for(
        &self,
        host: &str,
        port: u16,
        is_verified: bool,
    ) -> Result<String, PollError> {
        if let Some(recipients) = &self.recipients {
            recipients.check(host, port, is_verified)?;
        }
        self.token(signing_time()).await
    }

    async fn token(&self, now: Timestamp) -> Result<String, PollError> {
        let issuer = self.issuer.clone();
        let namespace = issuer
            .namespace()
            .or(SENDER.try_with(|sender| *sender).ok());
        self.cache
            .get(namespace.unwrap_or_default(), async move {
                issuer.issue(now).await
            })
            .await
    }
}

impl Authorizer for Tokens {
    fn authorize<'a>(
        &'a self,
        request: &'a mut Request,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<(), PollError>> {
        Box::pin(async move {
            let token = self.token(now).await?;
            let value = secret_header("access token", &(self.header_value)(&token))?;
            request.headers_mut().insert(&self.header, value);
            Ok(())
        })
    }

    fn recipients(&self) -> Option<&Recipients> {
        self.recipients.as_ref()
    }

    fn credential(&self) -> Option<Digest> {
        self.issuer.credential()
    }

    fn discard(&self) {
        self.cache.discard();
    }
}

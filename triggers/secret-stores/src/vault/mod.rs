//! `hashiCorpVault`: key-value secrets, dynamic secrets and certificates.

mod client;
mod connection;
mod secret;
mod session;

use client::VaultClient;
use futures::future::BoxFuture;
use neap_api::trigger_authentication::{HashiCorpVault, VaultSecret};
use neap_connect::{FieldError, Network, PollError};
use secret::{check, request_key};
use session::Session;
use tokio::sync::Mutex;

use crate::scope::Scope;
use crate::settings::StoreSettings;
use crate::store::{Fetch, Fetched, Store, StoreError};

pub(crate) struct Vault {
    client: VaultClient,
    /// Those that one request answers are next to each other.
    secrets: Vec<VaultSecret>,
    /// Vault stores each token until it expires, by default for a month. So it is used again, also after a failure.
    session: Mutex<Option<Session>>,
}

impl Vault {
    pub(crate) fn new(
        spec: &HashiCorpVault,
        scope: &Scope<'_>,
        network: &Network,
        settings: &StoreSettings,
    ) -> Result<Self, FieldError> {
        for secret in &spec.secrets {
            check(secret, spec.namespace.as_deref().unwrap_or_default())?;
        }
        let mut secrets = spec.secrets.clone();
        secrets.sort_by_cached_key(request_key);
        Ok(Self {
            client: VaultClient::new(spec, scope, network, settings)?,
            secrets,
            session: Mutex::default(),
        })
    }

    async fn read(&self, was_refused: bool) -> Result<Fetched, StoreError> {
        let (client, mut last) = (&self.client, self.session.lock().await);
        if let Some(session) = &mut *last
            && client.renew(&mut session.token).await
        {
            match session.read(client, &self.secrets, was_refused).await {
                Err(PollError::Login { .. }) if session.may_be_outdated() => {}
                result => return Ok(result?),
            }
        }
        let token = client.log_in().await?;
        // A token that has worked is about to expire, or is revoked already. A proxy may return the same one again.
        let unused = last
            .take()
            .filter(|former| !former.has_worked && former.token.text != token.text);
        let session = last.insert(Session::new(token));
        if let Some(unused) = unused {
            client.revoke(unused.token).await;
        }
        Ok(session.read(client, &self.secrets, was_refused).await?)
    }
}

impl Store for Vault {
    fn fetch(&self) -> Fetch<'_> {
        Box::pin(self.read(false))
    }

    fn fetch_after_refusal(&self) -> Fetch<'_> {
        Box::pin(self.read(true))
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let session = self.session.lock().await.take();
            if let Some(session) = session {
                self.client.revoke(session.token).await;
            }
        })
    }
}

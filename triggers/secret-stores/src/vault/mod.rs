//! `hashiCorpVault`: key-value secrets, dynamic secrets and certificates.

mod client;
mod connection;
mod session;

use std::time::Duration;

use client::VaultClient;
use futures::future::BoxFuture;
use neap_api::trigger_authentication::{HashiCorpVault, VaultSecret, VaultSecretType};
use neap_connect::{FieldError, Network, PollError};
use neap_units::clock::{Clock, SystemClock};
use serde_json::Value;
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

fn check(secret: &VaultSecret, namespace: &str) -> Result<(), FieldError> {
    if let Some(VaultSecretType::Other(other)) = &secret.type_ {
        return Err(FieldError::invalid(
            "type",
            other,
            "it must be secret, secretV2 or pki",
        ));
    }
    // These endpoints would turn the token of the login, which may be the coordinator's, into a parameter.
    let path = format!("{namespace}/{}", secret.path).to_lowercase();
    let segments: Vec<&str> = path
        .split('/')
        .map(str::trim)
        .filter(|segment| !segment.is_empty())
        .collect();
    if segments
        .windows(3)
        .any(|part| matches!(part, ["auth", "token", _] | ["identity", "oidc", "token"]))
    {
        return Err(FieldError::invalid(
            "path",
            &secret.path,
            "it must be that of a secret, not of Vault's own tokens",
        ));
    }
    Ok(())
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

fn request_key(secret: &VaultSecret) -> (String, Option<String>) {
    (
        secret.path.clone(),
        certificate_request(secret).map(|body| body.to_string()),
    )
}

fn certificate_request(secret: &VaultSecret) -> Option<Value> {
    let data = secret.pki_data.clone().unwrap_or_default();
    let fields = [
        ("common_name", data.common_name),
        ("alt_names", data.alt_names),
        ("ip_sans", data.ip_sans),
        ("uri_sans", data.uri_sans),
        ("other_sans", data.other_sans),
        ("ttl", data.ttl),
        ("format", data.format),
    ];
    let given = fields
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    (secret.type_ == Some(VaultSecretType::Pki)).then(|| given.collect())
}

fn value(secret: &VaultSecret, data: &Value) -> Option<String> {
    let is_versioned = match secret.type_ {
        Some(VaultSecretType::SecretV2) => true,
        Some(VaultSecretType::Secret | VaultSecretType::Pki) => false,
        _ => data["data"].is_object(),
    };
    let data = if is_versioned { &data["data"] } else { data };
    match &data[&secret.key] {
        // The `ca_chain` of a certificate.
        Value::Array(items) => Some(
            items
                .iter()
                .map(Value::as_str)
                .collect::<Option<Vec<_>>>()?
                .join("\n"),
        ),
        value => value.as_str().map(str::to_owned),
    }
}

/// Returns the lifetime of a secret that Vault has created for this request.
fn lifetime(secret: &VaultSecret, response: &Value) -> Option<Duration> {
    let seconds = if secret.type_ == Some(VaultSecretType::Pki) {
        let expiry = response["data"]["expiration"].as_u64();
        expiry.map(|expiry| expiry.saturating_sub_signed(SystemClock.wall().as_second()))
    } else {
        let is_dynamic = response["lease_id"]
            .as_str()
            .is_some_and(|id| !id.is_empty());
        response["lease_duration"].as_u64().filter(|_| is_dynamic)
    };
    seconds.map(Duration::from_secs)
}

//! Requests to Vault, and the token for them.

use std::time::Duration;

use neap_api::trigger_authentication::{HashiCorpVault, VaultAuthentication};
use neap_connect::encoding::escape_path;
use neap_connect::{FieldError, Network, PollError, Response, secret_header, within};
use reqwest::Url;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::connection::{Connection, NAME, check_listed};
use crate::bound_token::Account;
use crate::scope::Scope;
use crate::settings::StoreSettings;
use crate::store::StoreError;

/// Maximum duration of a revocation, with its retries.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(20);
/// Names the file with a token of the coordinator's pod whose audience is Vault.
const POD_TOKEN_FILE: &str = "NEAP_VAULT_TOKEN_FILE";
/// In manifests for KEDA, these paths mean the operator's own token. They are never read.
const POD_TOKEN_PATHS: [&str; 2] = [
    "/var/run/secrets/kubernetes.io/serviceaccount/token",
    "/var/run/secrets/keda-vault/token",
];
/// A token that cannot be renewed for this long is replaced.
const MIN_LIFETIME: Duration = Duration::from_secs(120);

pub(super) struct VaultClient {
    connection: Connection,
    address: String,
    login: Login,
}

enum Login {
    Token(String),
    Kubernetes {
        path: String,
        role: String,
        proof: Proof,
    },
}

enum Proof {
    Account(Account),
    PodToken(Network),
}

pub(super) struct Token {
    pub(super) text: String,
    /// Otherwise a user or an administrator has given it, and may use it elsewhere.
    pub(super) is_from_login: bool,
    lifetime: Duration,
    renewed_at: Instant,
}

impl Token {
    pub(super) fn remaining(&self) -> Duration {
        self.lifetime.saturating_sub(self.renewed_at.elapsed())
    }
}

impl VaultClient {
    pub(super) fn new(
        spec: &HashiCorpVault,
        scope: &Scope<'_>,
        network: &Network,
        settings: &StoreSettings,
    ) -> Result<Self, FieldError> {
        let url = Url::parse(&spec.address)
            .ok()
            .filter(|url| url.query().or(url.fragment()).is_none());
        let url = url.ok_or_else(|| {
            FieldError::invalid(
                "address",
                &spec.address,
                "it must be a URL such as https://vault.example.com:8200",
            )
        })?;
        let connection = Connection::new(
            network,
            given(&spec.namespace),
            check_trusted(&url, network).is_ok(),
        )?;
        let credential = spec.credential.clone().unwrap_or_default();
        let login = match (&spec.authentication, given(&credential.token)) {
            (VaultAuthentication::Token, Some(token)) => Login::Token(token.trim().to_owned()),
            (VaultAuthentication::Token, None) => {
                let missing = || {
                    FieldError::missing(
                        "credential.token",
                        "give it, or the coordinator's variable VAULT_TOKEN",
                    )
                };
                let token = network
                    .environment()
                    .get("VAULT_TOKEN")
                    .ok_or_else(missing)?;
                check_trusted(&url, network)?;
                Login::Token(token.to_owned())
            }
            (VaultAuthentication::Kubernetes, _) => {
                let missing =
                    |field| FieldError::missing(field, "the authentication kubernetes requires it");
                Login::Kubernetes {
                    path: format!(
                        "auth/{}/login",
                        given(&spec.mount).ok_or_else(|| missing("mount"))?
                    ),
                    role: given(&spec.role).ok_or_else(|| missing("role"))?.to_owned(),
                    proof: match given(&credential.service_account_name) {
                        Some(name) => Proof::Account(Account::new(name, scope, settings)?),
                        None => Proof::of_pod(given(&credential.service_account), &url, network)?,
                    },
                }
            }
            (other, _) => {
                return Err(FieldError::invalid(
                    "authentication",
                    other.as_str(),
                    "it must be token or kubernetes",
                ));
            }
        };
        Ok(Self {
            connection,
            address: url.as_str().trim_end_matches('/').to_owned(),
            login,
        })
    }

    /// Returns the given token, or a new one.
    pub(super) async fn log_in(&self) -> Result<Token, StoreError> {
        match &self.login {
            Login::Token(text) => {
                let mut token = Token {
                    text: text.clone(),
                    is_from_login: false,
                    lifetime: Duration::MAX,
                    renewed_at: Instant::now(),
                };
                self.renew(&mut token).await;
                Ok(token)
            }
            Login::Kubernetes { path, role, proof } => {
                let login = json!({"role": role, "jwt": proof.jwt().await?});
                let response = self
                    .call(path, None, Some(login))
                    .await
                    .map_err(PollError::at_login)?;
                let text = response["auth"]["client_token"].as_str();
                let text =
                    text.ok_or_else(|| PollError::invalid(NAME, "it has no client_token"))?;
                Ok(Token {
                    text: text.to_owned(),
                    is_from_login: true,
                    lifetime: token_lifetime(&response),
                    renewed_at: Instant::now(),
                })
            }
        }
    }

    /// Extends the lifetime of a token, if Vault allows that. Returns false if it has to be replaced.
    pub(super) async fn renew(&self, token: &mut Token) -> bool {
        let renewing = self.call("auth/token/renew-self", Some(&token.text), Some(json!({})));
        if let Ok(response) = renewing.await {
            (token.lifetime, token.renewed_at) = (token_lifetime(&response), Instant::now());
        }
        !token.is_from_login || token.remaining() >= MIN_LIFETIME
    }

    /// Revokes the token of a login, and with it the dynamic secrets that it has read.
    pub(super) async fn revoke(&self, token: Token) {
        if !token.is_from_login {
            return;
        }
        let revoking = self.send("auth/token/revoke-self", Some(&token.text), Some(json!({})));
        let revoked = within(NAME, REVOCATION_TIMEOUT, revoking)
            .await
            .and_then(|response| response.success().map(drop));
        if let Err(error) = revoked {
            tracing::info!(%error, "a token of Vault was not revoked; it will expire");
        }
    }

    /// Reads `path`, or writes `body` to it.
    pub(super) async fn call(
        &self,
        path: &str,
        token: Option<&str>,
        body: Option<Value>,
    ) -> Result<Value, PollError> {
        self.send(path, token, body).await?.json()
    }

    async fn send(
        &self,
        path: &str,
        token: Option<&str>,
        body: Option<Value>,
    ) -> Result<Response, PollError> {
        let url = format!("{}/v1/{}", self.address, escape_path("path", path)?);
        let token = token
            .map(|token| secret_header("token", token))
            .transpose()?;
        self.connection.send(url, token, body).await
    }
}

impl Proof {
    fn of_pod(path: Option<&str>, vault: &Url, network: &Network) -> Result<Self, FieldError> {
        if let Some(path) = path.filter(|path| !POD_TOKEN_PATHS.contains(path)) {
            let allowed =
                "files of the coordinator are not read; leave it out, or use serviceAccountName";
            return Err(FieldError::invalid(
                "credential.serviceAccount",
                path,
                allowed,
            ));
        }
        check_trusted(vault, network)?;
        Ok(Self::PodToken(network.clone()))
    }

    async fn jwt(&self) -> Result<String, StoreError> {
        Ok(match self {
            Self::Account(account) => account.token().await?,
            Self::PodToken(network) => {
                network
                    .environment()
                    .read_token(POD_TOKEN_FILE, "podIdentity.vault.audience")
                    .await?
            }
        })
    }
}

/// Checks whether a token of the coordinator's own may be sent to `vault`.
fn check_trusted(vault: &Url, network: &Network) -> Result<(), FieldError> {
    // A path could make the login a request that stores or returns the token.
    if vault.path() != "/" {
        return Err(FieldError::invalid(
            "address",
            vault.path(),
            "with the coordinator's identity it must have no path",
        ));
    }
    check_listed(vault, network)
}

fn token_lifetime(response: &Value) -> Duration {
    let seconds = response["auth"]["lease_duration"]
        .as_u64()
        .filter(|seconds| *seconds > 0);
    seconds.map_or(Duration::MAX, Duration::from_secs)
}

fn given(field: &Option<String>) -> Option<&str> {
    field.as_deref().filter(|text| !text.is_empty())
}

//! Requests to Vault, and the token for them.

use std::time::Duration;

use neap_api::trigger_authentication::{HashiCorpVault, VaultAuthentication};
use neap_connect::encoding::escape_path;
use neap_connect::{FieldError, Network, PollError, secret_header};
use parking_lot::Mutex;
use reqwest::Url;
use serde_json::{Value, json};

use super::connection::Connection;
use crate::bound_token::Account;
use crate::scope::Scope;
use crate::settings::StoreSettings;
use crate::store::StoreError;

pub(super) const NAME: &str = "Vault";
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
        /// Vault stores each token until it expires, by default for a month. So it is used again.
        last_token: Mutex<Option<String>>,
    },
}

enum Proof {
    Account(Account),
    PodToken(Network),
}

pub(super) struct Token {
    pub(super) text: String,
    pub(super) lifetime: Duration,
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
                    last_token: Mutex::default(),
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

    /// Returns a token that was just renewed or created.
    pub(super) async fn token(&self) -> Result<Token, StoreError> {
        match &self.login {
            // Not every token can be renewed.
            Login::Token(text) => {
                let lifetime = self.renew(text).await.unwrap_or(Duration::MAX);
                Ok(Token {
                    text: text.clone(),
                    lifetime,
                })
            }
            Login::Kubernetes {
                path,
                role,
                proof,
                last_token,
            } => {
                let last = last_token.lock().clone();
                if let Some(text) = last
                    && let Ok(lifetime) = self.renew(&text).await
                    && lifetime >= MIN_LIFETIME
                {
                    return Ok(Token { text, lifetime });
                }
                let login = json!({"role": role, "jwt": proof.jwt().await?});
                let response = self
                    .call(path, None, Some(login))
                    .await
                    .map_err(PollError::at_login)?;
                let text = response["auth"]["client_token"].as_str();
                let text =
                    text.ok_or_else(|| PollError::invalid(NAME, "it has no client_token"))?;
                *last_token.lock() = Some(text.to_owned());
                Ok(Token {
                    text: text.to_owned(),
                    lifetime: token_lifetime(&response),
                })
            }
        }
    }

    /// Reads `path`, or writes `body` to it.
    pub(super) async fn call(
        &self,
        path: &str,
        token: Option<&str>,
        body: Option<Value>,
    ) -> Result<Value, PollError> {
        let url = format!("{}/v1/{}", self.address, escape_path("path", path)?);
        let http = self.connection.http().await?;
        let mut request = match body {
            Some(body) => http.post(url).json(&body),
            None => http.get(url),
        };
        if let Some(token) = token {
            request = request.header("x-vault-token", secret_header("token", token)?);
        }
        http.send(request).await?.json()
    }

    async fn renew(&self, token: &str) -> Result<Duration, PollError> {
        let response = self
            .call("auth/token/renew-self", Some(token), Some(json!({})))
            .await?;
        Ok(token_lifetime(&response))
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
    let (host, port) = (
        vault.host_str().unwrap_or_default(),
        vault.port_or_known_default().unwrap_or_default(),
    );
    network
        .recipients("")
        .check(host, port, vault.scheme() == "https")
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

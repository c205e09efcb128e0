//! Access tokens of Google Cloud.

use futures::future::BoxFuture;
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::json;

use super::oauth::access_token;
use super::{Issued, JwtSigner, TokenIssuer, Tokens};
use crate::encoding::escape;
use crate::field_error::FieldError;
use crate::http::{Http, Response};
use crate::network::Network;
use crate::poll_error::PollError;
use crate::tls::TlsOptions;

const TOKEN_URL: &str = "https://oauth2.googleapis.com/token";
/// Name of the key file in errors.
const KEY_FIELD: &str = "the key of the Google service account";
/// Lifetime in seconds of the token that requests an access token.
const ASSERTION_LIFETIME: i64 = 600;

/// An API of Google Cloud.
pub struct GoogleApi {
    /// Its host.
    pub host: &'static str,
    /// The OAuth scope that its tokens need.
    pub scope: &'static str,
}

/// Who calls Google Cloud.
#[derive(Clone)]
pub enum GoogleIdentity {
    /// A service account of the tenant.
    Key(ServiceAccountKey),
    /// The workload identity of the coordinator.
    Coordinator,
}

/// The key file of a service account. Other kinds of credential files name files and URLs to read, and are refused.
#[derive(Clone, Deserialize)]
pub struct ServiceAccountKey {
    project_id: String,
    client_email: String,
    private_key: String,
    token_uri: Option<String>,
}

impl GoogleIdentity {
    /// Parses a key file.
    ///
    /// # Errors
    /// If it is not that of a service account.
    pub fn from_key(json: &str) -> Result<Self, FieldError> {
        let allowed = "it must be JSON with project_id, client_email and private_key";
        serde_json::from_str(json)
            .map(Self::Key)
            .map_err(|_| FieldError::redacted(KEY_FIELD, allowed))
    }

    /// Returns the tokens for an API.
    ///
    /// # Errors
    /// If the namespace has too many identities.
    pub fn tokens(&self, network: &Network, api: &GoogleApi) -> Result<Tokens, FieldError> {
        let scope = api.scope;
        let Self::Key(key) = self else {
            let login = WorkloadLogin {
                network: network.clone(),
                scope,
            };
            let cache = network.token_cache(&[scope])?;
            return Ok(Tokens::of_coordinator(
                login,
                cache,
                network.recipients(api.host),
            ));
        };
        Ok(Tokens::new(KeyLogin {
            http: network.issuer("Google's token endpoint", &TlsOptions::default())?,
            url: key.token_uri.as_deref().unwrap_or(TOKEN_URL).to_owned(),
            email: key.client_email.clone(),
            signer: JwtSigner {
                field: KEY_FIELD,
                key: key.private_key.clone(),
            },
            scope,
        }))
    }

    /// Returns the ID of the identity's project.
    ///
    /// # Errors
    /// If the metadata server is needed and fails.
    pub async fn project(&self, network: &Network) -> Result<String, PollError> {
        match (self, network.environment().get("CLOUDSDK_CORE_PROJECT")) {
            (Self::Key(key), _) => Ok(key.project_id.clone()),
            (Self::Coordinator, Some(project)) => Ok(project.to_owned()),
            (Self::Coordinator, None) => {
                let response = read_metadata(network, "project/project-id").await?;
                Ok(String::from_utf8_lossy(response.success()?).into_owned())
            }
        }
    }
}

struct KeyLogin {
    http: Http,
    url: String,
    email: String,
    signer: JwtSigner,
    scope: &'static str,
}

impl TokenIssuer for KeyLogin {
    fn issue(&self, now: Timestamp) -> BoxFuture<'_, Issued> {
        Box::pin(async move {
            let assertion = self.signer.sign(&json!({
                "iss": self.email,
                "scope": self.scope,
                "aud": self.url,
                "iat": now.as_second(),
                "exp": now.as_second() + ASSERTION_LIFETIME,
            }))?;
            let form = [
                ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"),
                ("assertion", &assertion),
            ];
            access_token(
                &self
                    .http
                    .send(self.http.post_form(&self.url, &form))
                    .await?,
            )
        })
    }
}

struct WorkloadLogin {
    network: Network,
    scope: &'static str,
}

impl TokenIssuer for WorkloadLogin {
    fn issue(&self, _: Timestamp) -> BoxFuture<'_, Issued> {
        Box::pin(async {
            let path = format!(
                "instance/service-accounts/default/token?scopes={}",
                escape(self.scope)
            );
            access_token(&read_metadata(&self.network, &path).await?)
        })
    }
}

async fn read_metadata(network: &Network, path: &str) -> Result<Response, PollError> {
    let host = network
        .environment()
        .get("GCE_METADATA_HOST")
        .unwrap_or("169.254.169.254");
    let http = network.metadata_service("Google's metadata server")?;
    let request = http.get(format!("http://{host}/computeMetadata/v1/{path}"));
    http.send(request.header("metadata-flavor", "Google")).await
}

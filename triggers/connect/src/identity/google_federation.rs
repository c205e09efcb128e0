//! Workload Identity Federation: outside GKE, the coordinator exchanges the token of its pod for one of Google Cloud.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use super::Issued;
use super::oauth::access_token;
use crate::http::Http;
use crate::shared_file::SharedFile;

/// Lifetime of the tokens of an impersonated service account.
const LIFETIME: Duration = Duration::from_secs(3_600);

/// A credential file of the type `external_account`. It names a file and URLs, so only an administrator may give it.
#[derive(Deserialize)]
pub(super) struct ExternalAccount {
    audience: String,
    subject_token_type: String,
    token_url: String,
    service_account_impersonation_url: Option<String>,
    credential_source: CredentialSource,
}

#[derive(Deserialize)]
struct CredentialSource {
    file: PathBuf,
}

impl ExternalAccount {
    pub(super) async fn request_token(self, http: &Http, scope: &str) -> Issued {
        let own_token = SharedFile {
            field: "credential_source",
            path: self.credential_source.file,
        }
        .read()
        .await?;
        let own_token = String::from_utf8_lossy(&own_token);
        let impersonation = self.service_account_impersonation_url;
        let form = [
            (
                "grant_type",
                "urn:ietf:params:oauth:grant-type:token-exchange",
            ),
            (
                "requested_token_type",
                "urn:ietf:params:oauth:token-type:access_token",
            ),
            ("audience", &self.audience),
            (
                "scope",
                if impersonation.is_some() {
                    "https://www.googleapis.com/auth/cloud-platform"
                } else {
                    scope
                },
            ),
            ("subject_token_type", &self.subject_token_type),
            ("subject_token", own_token.trim()),
        ];
        let (token, lifetime) =
            access_token(&http.send(http.post_form(&self.token_url, &form)).await?)?;
        let Some(url) = impersonation else {
            return Ok((token, lifetime));
        };
        let request = http
            .post(url)
            .bearer_auth(token)
            .json(&json!({"scope": [scope]}));
        Ok((http.send(request).await?.json_at("/accessToken")?, LIFETIME))
    }
}

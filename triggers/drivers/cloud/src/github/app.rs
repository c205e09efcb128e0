//! Tokens of a GitHub App.

use futures::future::BoxFuture;
use jiff::Timestamp;
use neap_connect::identity::{Issued, JwtSigner, TokenIssuer};
use neap_connect::{Digest, Http};
use serde::Deserialize;
use serde_json::json;

/// An installation of an app.
pub(super) struct Installation {
    pub(super) http: Http,
    pub(super) url: String,
    pub(super) app_id: i64,
    pub(super) signer: JwtSigner,
}

#[derive(Deserialize)]
struct AccessToken {
    token: String,
    expires_at: Timestamp,
}

impl TokenIssuer for Installation {
    fn issue(&self, now: Timestamp) -> BoxFuture<'_, Issued> {
        Box::pin(async move {
            // GitHub refuses a token from its future, and one that lasts longer than ten minutes.
            let (issued, expiry) = (now.as_second() - 60, now.as_second() + 300);
            let proof = self
                .signer
                .sign(&json!({"iss": self.app_id.to_string(), "iat": issued, "exp": expiry}))?;
            let request = self
                .http
                .post(format!("{}/access_tokens", self.url))
                .bearer_auth(proof)
                .json(&json!({}));
            let AccessToken { token, expires_at } = self.http.send(request).await?.json()?;
            Ok((
                token,
                expires_at
                    .duration_since(now)
                    .try_into()
                    .unwrap_or_default(),
            ))
        })
    }

    fn credential(&self) -> Option<Digest> {
        Some(Digest::of([&self.url, &self.signer.key]))
    }
}

//! OAuth 2.0 client credentials grant (RFC 6749, section 4.4).

use std::time::Duration;

use futures::future::BoxFuture;
use jiff::Timestamp;
use reqwest::StatusCode;
use serde_json::Value;

use super::{Issued, TokenIssuer};
use crate::digest::Digest;
use crate::encoding::escape;
use crate::http::{Http, Response};
use crate::lookups::NamespaceId;

/// Lifetime of a token if the response has no `expires_in`.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(300);

/// A client of a token endpoint.
pub struct ClientCredentials {
    /// Reaches the endpoint.
    pub http: Http,
    /// URL of the endpoint.
    pub url: String,
    /// Client ID.
    pub id: String,
    /// Client secret.
    pub secret: String,
    /// Requested scopes.
    pub scopes: Vec<String>,
    /// Further parameters of the request.
    pub parameters: Vec<(String, String)>,
}

impl ClientCredentials {
    /// Name of the server in errors.
    pub const SOURCE_NAME: &str = "the OAuth token endpoint";

    async fn request_token(&self) -> Issued {
        let scope = self.scopes.join(" ");
        let mut form = Vec::new();
        if self.parameters.iter().all(|(name, _)| name != "grant_type") {
            form.push(("grant_type", "client_credentials"));
        }
        if !scope.is_empty() {
            form.push(("scope", &scope));
        }
        form.extend(
            self.parameters
                .iter()
                .map(|(name, value)| (&**name, &**value)),
        );
        // Some servers accept the client's credentials only in the form. As in Go, the header is tried first.
        let request = self.http.post_form(&self.url, &form);
        let request = request.basic_auth(escape(&self.id), Some(escape(&self.secret)));
        let mut response = self.http.send_repeatable(request, |_| false).await?;
        if response.status().is_client_error() && response.status() != StatusCode::TOO_MANY_REQUESTS
        {
            form.extend([("client_id", &*self.id), ("client_secret", &*self.secret)]);
            response = self
                .http
                .send_repeatable(self.http.post_form(&self.url, &form), |_| false)
                .await?;
        }
        access_token(&response)
    }
}

impl TokenIssuer for ClientCredentials {
    fn issue(&self, _: Timestamp) -> BoxFuture<'_, Issued> {
        Box::pin(self.request_token())
    }

    fn credential(&self) -> Option<Digest> {
        Some(Digest::of([&self.url, &self.id, &self.secret]))
    }

    fn namespace(&self) -> Option<NamespaceId> {
        Some(self.http.namespace)
    }
}

/// Reads the response of a token endpoint.
pub(super) fn access_token(response: &Response) -> Issued {
    let body: Value = response.json()?;
    let token = body["access_token"]
        .as_str()
        .filter(|token| !token.is_empty());
    let token = token.ok_or_else(|| response.invalid("it has no access_token"))?;
    let lifetime = body["expires_in"].as_u64().map(Duration::from_secs);
    Ok((token.to_owned(), lifetime.unwrap_or(DEFAULT_LIFETIME)))
}

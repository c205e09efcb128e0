//! The interface through which sources get tokens of ServiceAccounts.

use std::time::Duration;

use futures::future::BoxFuture;

/// Creates tokens, as the API server does for a TokenRequest.
pub trait TokenIssuer: Send + Sync {
    /// Creates a token of the ServiceAccount `namespace/name`.
    fn create_token<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
        audience: &'a str,
        lifetime: Duration,
    ) -> BoxFuture<'a, Result<String, TokenError>>;
}

/// Why no token was created.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct TokenError {
    /// Names the ServiceAccount and the reason.
    pub message: String,
    /// Whether a retry may succeed although no rights have changed.
    pub is_temporary: bool,
}

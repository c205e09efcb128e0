//! Why a coordinator has no certificates, and why a token is rejected.

use jiff::Timestamp;

use super::authority::AuthorityError;
use super::authority_store::StoreError;

/// Why a coordinator has no certificates.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The authority cannot be read or created.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A certificate cannot be created.
    #[error(transparent)]
    Certificate(#[from] AuthorityError),
    /// The TLS library rejected a certificate or a setting.
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
}

/// Why a token is rejected.
#[derive(Debug, thiserror::Error)]
pub enum CallerError {
    /// The token is missing or invalid.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// The token cannot be checked now, for this reason.
    #[error("the cluster does not publish the key of the token, and its review failed: {0}")]
    Unavailable(String),
}

/// Why a token is rejected. Messages never contain the token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The request has no token.
    #[error("authorization: a bearer token is required")]
    Missing,
    /// The token is too long, or not a JWT.
    #[error("token: not a JSON web token")]
    Malformed,
    /// The signature algorithm is not accepted.
    #[error("token: algorithm {0} is not one of RS256, RS384, RS512, ES256, ES384")]
    Algorithm(String),
    /// The signature is wrong.
    #[error("token: the signature is wrong")]
    Signature,
    /// The issuer is another one.
    #[error("token: issuer is not {expected}")]
    Issuer {
        /// The cluster's issuer.
        expected: String,
    },
    /// The audience is another one.
    #[error("token: audience is not {expected}")]
    Audience {
        /// The required audience.
        expected: String,
    },
    /// The token has expired.
    #[error("token: expired at {0}")]
    Expired(Timestamp),
    /// The token is not valid yet.
    #[error("token: not valid before {0}")]
    NotYet(Timestamp),
    /// A claim is missing.
    #[error("token: claim {0} is missing (Kubernetes 1.30 and later put it into tokens of pods)")]
    MissingClaim(&'static str),
    /// The API server rejected the token, for this reason.
    #[error("token: {0}")]
    Rejected(String),
    /// The ServiceAccount is not an accepted one.
    #[error("token: ServiceAccount {found} is not one of {allowed}")]
    ServiceAccount {
        /// The ServiceAccount of the token.
        found: String,
        /// The accepted ones.
        allowed: String,
    },
}

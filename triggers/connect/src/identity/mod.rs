//! Logins that exchange a secret or a pod's token for credentials that expire.
//!
//! Credentials that derive from the coordinator's identity come with their [`Recipients`](crate::Recipients).

pub mod aws;
pub mod azure;
mod client_certificate;
pub mod google;
mod google_federation;
mod jwt;
mod oauth;
mod pod;
mod tokens;

pub use client_certificate::ClientCertificate;
pub use jwt::JwtSigner;
pub use oauth::ClientCredentials;
pub use pod::PodIdentity;
pub use tokens::{Issued, TokenIssuer, Tokens};

//! Logins that exchange a secret or a pod's token for credentials that expire.
//!
//! Credentials that derive from the coordinator's identity come with their [`Recipients`](crate::Recipients).

pub mod aws;
pub mod azure;
pub mod google;
mod jwt;
mod oauth;
mod pod;
mod tokens;

pub use jwt::JwtSigner;
pub use oauth::ClientCredentials;
pub use pod::PodIdentity;
pub use tokens::{Issued, TokenIssuer, Tokens};

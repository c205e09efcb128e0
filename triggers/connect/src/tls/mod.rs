//! TLS towards event sources.

mod channel_binding;
mod config;
mod encrypted_key;
mod options;
pub(crate) mod pkcs12;
mod pkcs12_cipher;
mod verifier;

pub(crate) use channel_binding::server_end_point;
pub(crate) use config::{Handshake, client_config, http_config};
pub use options::{TlsFiles, TlsOptions, TlsVersion};

/// An encrypted key states how much work its decryption takes. OpenSSL uses 2,048 rounds, and Java 10,000.
const MAX_ROUNDS: u32 = 10_000;

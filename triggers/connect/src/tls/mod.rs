//! TLS towards event sources.

mod channel_binding;
mod config;
mod der;
mod encrypted_key;
mod legacy_cipher;
mod long_salt;
mod options;
mod pkcs12;
mod verifier;

use base64::prelude::{BASE64_STANDARD, Engine};

pub(crate) use self::pkcs12::MAX_TOTAL_ROUNDS;
pub use self::pkcs12::unpack_pkcs12;
pub(crate) use channel_binding::server_end_point;
pub(crate) use config::{Handshake, client_config, http_config};
pub use encrypted_key::decrypt_key;
pub use options::{TlsFiles, TlsOptions, TlsVersion};

/// A key states how much work its decryption takes, and that work blocks a thread that polls for all namespaces. OpenSSL
/// uses 2,048 rounds, and Java 10,000. scrypt is refused: OpenSSL's parameters for it cost about 400,000 rounds.
const MAX_ROUNDS: u32 = 10_000;

fn to_pem(label: &str, der: &[u8]) -> String {
    let text = BASE64_STANDARD.encode(der);
    format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n")
}

//! TLS towards event sources.

mod channel_binding;
mod config;
mod encrypted_key;
mod options;
mod pkcs12;
mod verifier;

use base64::prelude::{BASE64_STANDARD, Engine};

pub(crate) use channel_binding::server_end_point;
pub(crate) use config::{Handshake, client_config, http_config};
pub use encrypted_key::decrypt_key;
pub use options::{TlsFiles, TlsOptions, TlsVersion};
pub(crate) use pkcs12::MAX_TOTAL_ROUNDS;
pub use pkcs12::unpack_pkcs12;

fn to_pem(label: &str, der: &[u8]) -> String {
    let text = BASE64_STANDARD.encode(der);
    format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n")
}

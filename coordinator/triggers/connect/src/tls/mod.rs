//! TLS towards event sources.

mod config;
mod encrypted_key;
mod options;

pub(crate) use config::{Handshake, client_config};
pub use options::{TlsOptions, TlsVersion};

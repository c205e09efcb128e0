//! TLS towards clients and towards pods. Certificates are read again when their files change.

mod any_certificate;
mod certificates;
mod config;
mod current;
mod error;
mod files;

pub use config::TlsConfig;
pub(crate) use current::Tls;
pub use error::TlsError;

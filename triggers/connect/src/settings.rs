//! The administrator's settings for all connections.

use std::time::Duration;

use crate::addresses::AddressFilter;
use crate::tls::TlsVersion;

/// Settings for all connections. The defaults are KEDA's, but local addresses are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkSettings {
    /// The addresses that servers may have.
    pub addresses: AddressFilter,
    /// The oldest version of TLS that is offered.
    pub min_tls_version: TlsVersion,
    /// Timeout of an HTTP request, unless the trigger sets another.
    pub http_timeout: Duration,
    /// Whether HTTP connections are used for more than one request.
    pub http_keep_alive: bool,
}

impl Default for NetworkSettings {
    fn default() -> Self {
        Self {
            addresses: AddressFilter::default(),
            min_tls_version: TlsVersion::Tls12,
            http_timeout: Duration::from_secs(3),
            http_keep_alive: true,
        }
    }
}

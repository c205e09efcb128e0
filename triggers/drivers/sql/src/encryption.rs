//! Encryption of connections to databases.

use neap_connect::{ServerStream, TlsOptions};
use neap_triggers::PollError;

/// Whether a connection uses TLS, and which certificates it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    /// No TLS.
    Off,
    /// TLS with any certificate, if the server supports it.
    Preferred,
    /// TLS with any certificate.
    Required,
    /// TLS with a certificate from a trusted authority.
    TrustedAuthority,
    /// TLS with a certificate from a trusted authority for the name of the host.
    TrustedName,
}

impl Encryption {
    /// Starts TLS with a server that supports it.
    pub(crate) async fn start(
        self,
        stream: ServerStream,
        host: &str,
        certificates: TlsOptions,
    ) -> Result<ServerStream, PollError> {
        let tls = TlsOptions {
            insecure: matches!(self, Self::Preferred | Self::Required),
            ..certificates
        };
        stream
            .start_tls(host, &tls, self == Self::TrustedName)
            .await
    }
}

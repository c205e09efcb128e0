//! Reasons of failed connections.

use std::error::Error;
use std::io;

use rustls::{CertificateError, Error as TlsError};

use crate::addresses::AddressError;
use crate::poll_error::PollError;

/// Describes why a connection failed.
///
/// The text is shown to users. So it is not taken from the error, which may quote the other side: whoever chooses the
/// host of an event source could read the answers of internal services.
pub fn connection_error(source_name: &'static str, error: &(dyn Error + 'static)) -> PollError {
    let unreachable = |reason: String| PollError::Unreachable {
        source_name,
        reason,
    };
    let mut cause = Some(error);
    while let Some(error) = cause {
        match error.downcast_ref() {
            Some(AddressError::Unresolved) => return PollError::Unresolved { source_name },
            Some(AddressError::Local) => return unreachable(error.to_string()),
            None => {}
        }
        if let Some(error) = error.downcast_ref() {
            let reason = describe_tls(error);
            return PollError::Tls {
                source_name,
                reason,
            };
        }
        cause = if let Some(error) = error.downcast_ref::<io::Error>() {
            match error.get_ref() {
                Some(inner) => Some(inner),
                // An error of the operating system.
                None => return unreachable(error.to_string()),
            }
        } else {
            error.source()
        };
    }
    unreachable("the connection failed".to_owned())
}

fn describe_tls(error: &TlsError) -> &'static str {
    match error {
        TlsError::InvalidCertificate(error) => match error {
            CertificateError::ApplicationVerificationFailure => {
                "its certificate is not the one that the connection string names"
            }
            CertificateError::UnknownIssuer => {
                "the CA of its certificate is unknown; give it as ca in the TriggerAuthentication"
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "its certificate has expired; renew it"
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "its certificate is for another host; use a name that the certificate has"
            }
            _ => "its certificate is invalid; check ca and the certificate of the server",
        },
        TlsError::AlertReceived(_) => {
            "it refused the handshake; check the client certificate and the versions of TLS"
        }
        _ => "the handshake failed; check that the port uses TLS",
    }
}

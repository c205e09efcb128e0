//! Ties a login to a TLS connection, so that nobody in between can pass it on.

use aws_lc_rs::digest::{SHA256, SHA384, SHA512, digest};
use rustls::pki_types::CertificateDer;
use rustls::server::ParsedCertificate;

use super::encrypted_key::algorithm;

/// Returns the binding `tls-server-end-point` (RFC 5929): the certificate, hashed as in its own signature.
pub(crate) fn server_end_point(certificate: &CertificateDer<'_>) -> Option<Box<[u8]>> {
    // With any other certificate, the server has not proved that it has the key.
    ParsedCertificate::try_from(certificate).ok()?;
    let (_content, (signed_with, _), _signature) = yasna::parse_der(certificate, |der| {
        der.read_sequence(|parts| {
            Ok((
                parts.next().read_der()?,
                algorithm(parts.next())?,
                parts.next().read_der()?,
            ))
        })
    })
    .ok()?;
    let hash = match signed_with[..] {
        // RSA, and ECDSA.
        [1, 2, 840, 113_549, 1, 1, 12] | [1, 2, 840, 10_045, 4, 3, 3] => &SHA384,
        [1, 2, 840, 113_549, 1, 1, 13] | [1, 2, 840, 10_045, 4, 3, 4] => &SHA512,
        _ => &SHA256,
    };
    Some(digest(hash, certificate).as_ref().into())
}

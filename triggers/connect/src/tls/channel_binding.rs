//! Ties a login to a TLS connection, so that nobody in between can pass it on.

use aws_lc_rs::digest::{SHA256, SHA384, SHA512, digest};
use rustls::pki_types::CertificateDer;
use yasna::{ASN1Result, BERReader};

use super::verifier::has_usable_key;

/// Returns the binding `tls-server-end-point` (RFC 5929): the certificate, hashed as in its own signature.
pub(crate) fn server_end_point(certificate: &CertificateDer<'_>) -> Option<Box<[u8]>> {
    // With any other certificate, the server has not proved that it has the key.
    if !has_usable_key(certificate) {
        return None;
    }
    let (_content, signed_with, _signature) = yasna::parse_der(certificate, |der| {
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

/// Reads the object identifier of an `AlgorithmIdentifier`.
fn algorithm(der: BERReader<'_, '_>) -> ASN1Result<Vec<u64>> {
    der.read_sequence(|fields| {
        let id = fields.next().read_oid()?.into_components();
        let _parameters = fields.read_optional(|der| der.read_der())?;
        Ok(id)
    })
}

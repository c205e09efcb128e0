//! Ties a login to a TLS connection, so that nobody in between can pass it on.

use aws_lc_rs::digest::{SHA256, SHA384, SHA512, digest};
use rustls::pki_types::CertificateDer;

use super::der::{fields, kind};
use super::verifier::has_usable_key;

/// Returns the binding `tls-server-end-point` (RFC 5929): the certificate, hashed as in its own signature.
pub(crate) fn server_end_point(certificate: &CertificateDer<'_>) -> Option<Box<[u8]>> {
    // With any other certificate, the server has not proved that it has the key.
    if !has_usable_key(certificate) {
        return None;
    }
    let [_content, signed_with] = fields(certificate)?;
    let hash = match kind(signed_with)?[..] {
        // RSA, and ECDSA.
        [1, 2, 840, 113_549, 1, 1, 12] | [1, 2, 840, 10_045, 4, 3, 3] => &SHA384,
        [1, 2, 840, 113_549, 1, 1, 13] | [1, 2, 840, 10_045, 4, 3, 4] => &SHA512,
        _ => &SHA256,
    };
    Some(digest(hash, certificate).as_ref().into())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P384_SHA384};

    use super::super::der::{items, sequence};
    use super::*;

    #[test]
    fn a_length_that_overflows_gives_no_binding() {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
        let intact = CertificateParams::new(["db".to_owned()])
            .unwrap()
            .self_signed(&key)
            .unwrap();
        let binding = server_end_point(intact.der()).unwrap();
        assert_eq!(&*binding, digest(&SHA384, intact.der()).as_ref());

        let [content, algorithm, signature] = fields(intact.der()).unwrap();
        let [id] = fields(algorithm).unwrap();
        let algorithm = sequence(&[id, b"\x04\x88\xff\xff\xff\xff\xff\xff\xff\xf6"]);
        let mut content = items(content).unwrap();
        content[2] = &algorithm;
        let damaged = sequence(&[&sequence(&content)[..], &algorithm, signature]).into();
        assert!(has_usable_key(&damaged));
        assert_eq!(server_end_point(&damaged), None);
    }
}

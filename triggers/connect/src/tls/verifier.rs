//! Checks the certificate of a server as far as the trigger asks for it.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime, alg_id};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::digest::Digest;

#[derive(Debug)]
pub(super) struct Verifier {
    /// `None` accepts any certificate.
    pub(super) authorities: Option<Authorities>,
    /// Accepts only the first of the authorities itself.
    pub(super) is_pinned: bool,
    pub(super) checks_name: bool,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
pub(super) struct Authorities {
    roots: RootCertStore,
    digests: Vec<Digest>,
}

impl Authorities {
    /// Skips unusable certificates, so that one of them in a company's bundle does not stop all triggers.
    pub(super) fn new(certificates: Vec<CertificateDer<'_>>) -> Self {
        let digests = certificates
            .iter()
            .map(|certificate| Digest::of([certificate]))
            .collect();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates);
        Self { roots, digests }
    }
}

/// Returns whether rustls can check signatures of the certificate's key. It cannot read a certificate of version 1, and
/// refuses RSA with 1,024 bits, which old servers generate for themselves.
pub(super) fn has_usable_key(certificate: &CertificateDer<'_>) -> bool {
    ParsedCertificate::try_from(certificate).is_ok_and(|parsed| {
        match parsed.subject_public_key_info().as_ref() {
            // Less than 256 bytes of DER.
            [0x30, 0x81, _, 0x30, _, algorithm @ ..] => {
                !algorithm.starts_with(alg_id::RSA_ENCRYPTION.as_ref())
            }
            _ => true,
        }
    })
}

impl Verifier {
    /// Where any key would do, its signature matters only to channel binding, which refuses the same keys.
    fn skips_signature(&self, certificate: &CertificateDer<'_>) -> bool {
        self.authorities.is_none() && !has_usable_key(certificate)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(Authorities { roots, digests }) = &self.authorities else {
            return Ok(ServerCertVerified::assertion());
        };
        if self.is_pinned {
            return (digests.first() == Some(&Digest::of([certificate])))
                .then(ServerCertVerified::assertion)
                .ok_or_else(|| CertificateError::ApplicationVerificationFailure.into());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        match verify_server_cert_signed_by_trust_anchor(
            &parsed,
            roots,
            intermediates,
            now,
            self.algorithms.all,
        ) {
            // The certificate itself is trusted. `openssl req -x509` marks it as an authority, which rustls refuses
            // after it has checked the dates.
            Err(Error::InvalidCertificate(
                CertificateError::Other(_) | CertificateError::UnknownIssuer,
            )) if digests.contains(&Digest::of([certificate])) => {}
            result => result?,
        }
        if self.checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.skips_signature(certificate) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.skips_signature(certificate) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    fn self_signed(last_year: i32) -> CertificateDer<'static> {
        let mut params = CertificateParams::new(["db".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(last_year, 1, 1);
        params
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap()
            .into()
    }

    #[test]
    fn a_server_may_be_its_own_authority_while_name_and_dates_fit() {
        let [trusted, expired, unknown] = [3000, 2000, 3000].map(self_signed);
        let verifier = Verifier {
            authorities: Some(Authorities::new(vec![trusted.clone(), expired.clone()])),
            is_pinned: false,
            checks_name: true,
            algorithms: rustls::crypto::aws_lc_rs::default_provider()
                .signature_verification_algorithms,
        };
        let accepted = [
            (&trusted, "db"),
            (&trusted, "other"),
            (&expired, "db"),
            (&unknown, "db"),
        ]
        .map(|(certificate, name)| {
            verifier
                .verify_server_cert(
                    certificate,
                    &[],
                    &name.try_into().unwrap(),
                    &[],
                    UnixTime::now(),
                )
                .is_ok()
        });
        assert_eq!(accepted, [true, false, false, false]);
    }
}

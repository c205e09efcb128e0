//! The certificate with which an application logs in at Microsoft Entra ID.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use aws_lc_rs::signature::{KeyPair, RsaKeyPair};
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::json;

use super::JwtSigner;
use crate::field_error::FieldError;
use crate::tls::{MAX_TOTAL_ROUNDS, unpack_pkcs12};

const FIELD: &str = "clientCertificate";
const MAX_BYTES: usize = 64 << 10;
/// Lifetime in seconds of an assertion.
const LIFETIME: i64 = 600;

/// A certificate with its RSA key.
#[derive(Clone)]
pub struct ClientCertificate {
    /// PEM, or PKCS #12 in Base64.
    pub file: String,
    /// The password of PKCS #12.
    pub password: String,
}

impl ClientCertificate {
    /// Returns the token with which `client` proves to the endpoint at `url` that it has the key.
    pub(super) async fn assertion(
        &self,
        client: &str,
        url: &str,
        now: Timestamp,
    ) -> Result<String, FieldError> {
        let allowed = format!(
            "it must have a certificate and its RSA key: in PEM, or in PKCS #12 that clientCertificatePassword opens with at most {MAX_TOTAL_ROUNDS} rounds for all parts, as from openssl pkcs12 -export -iter 10000"
        );
        // The file chooses how much work that takes.
        let copy = self.clone();
        let opened = tokio::task::spawn_blocking(move || copy.open()).await;
        let (signer, certificate) = opened
            .ok()
            .flatten()
            .ok_or_else(|| FieldError::redacted(FIELD, allowed))?;
        let thumbprint =
            BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, &certificate));
        let (id, now) = (now.as_nanosecond().to_string(), now.as_second());
        let claims = json!({"aud": url, "iss": client, "sub": client, "jti": id, "iat": now, "nbf": now, "exp": now + LIFETIME});
        signer.sign_with_thumbprint(Some(thumbprint), &claims)
    }

    fn open(&self) -> Option<(JwtSigner, CertificateDer<'static>)> {
        if self.file.len() + self.password.len() > MAX_BYTES {
            return None;
        }
        let pem = match BASE64_STANDARD.decode(&self.file) {
            Ok(binary) => unpack_pkcs12(&binary, &self.password)?,
            Err(_) => self.file.clone(),
        };
        let signer = JwtSigner {
            field: FIELD,
            key: pem,
        };
        let pair = RsaKeyPair::from_der(signer.rsa_key()?.as_bytes()).ok()?;
        let key = pair.public_key().as_ref();
        // The file may have the authorities too, in any order.
        let has_key = |certificate: &CertificateDer<'_>| {
            certificate.windows(key.len()).any(|part| part == key)
        };
        let certificate = CertificateDer::pem_slice_iter(signer.key.as_bytes())
            .map_while(Result::ok)
            .find(has_key)?;
        Some((signer, certificate))
    }
}

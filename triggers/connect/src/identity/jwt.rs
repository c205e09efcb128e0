//! JSON Web Tokens with which a client proves that it has a key.

use jsonwebtoken::{Algorithm, EncodingKey, Header};
use pkcs8::PrivateKeyInfoRef;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::Value;

use crate::field_error::FieldError;

/// Signs with RS256.
pub struct JwtSigner {
    /// The field that has the key, for errors.
    pub field: &'static str,
    /// An RSA key in PEM.
    pub key: String,
}

impl JwtSigner {
    /// Returns a token with these claims.
    ///
    /// # Errors
    /// If the key is invalid.
    pub fn sign(&self, claims: &Value) -> Result<String, FieldError> {
        self.sign_with_thumbprint(None, claims)
    }

    /// Like [`sign`](Self::sign), and names the certificate of the key in the header.
    pub(super) fn sign_with_thumbprint(
        &self,
        x5t: Option<String>,
        claims: &Value,
    ) -> Result<String, FieldError> {
        let header = Header {
            x5t,
            ..Header::new(Algorithm::RS256)
        };
        self.rsa_key()
            .and_then(|key| jsonwebtoken::encode(&header, claims, &key).ok())
            .ok_or_else(|| {
                FieldError::redacted(self.field, "it must have a private RSA key in PEM")
            })
    }

    /// Returns the key in PKCS #1. Certificates may precede it in the PEM.
    pub(super) fn rsa_key(&self) -> Option<EncodingKey> {
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).ok()?;
        Some(EncodingKey::from_rsa_der(match &key {
            PrivateKeyDer::Pkcs1(key) => key.secret_pkcs1_der(),
            key => PrivateKeyInfoRef::try_from(key.secret_der())
                .ok()?
                .private_key
                .as_bytes(),
        }))
    }
}

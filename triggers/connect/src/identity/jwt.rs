//! JSON Web Tokens with which a client proves that it has a key.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};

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
        self.sign_with_header(json!({}), claims)
    }

    /// Like [`sign`](Self::sign), with further fields in the header.
    pub(super) fn sign_with_header(
        &self,
        mut header: Value,
        claims: &Value,
    ) -> Result<String, FieldError> {
        header["alg"] = "RS256".into();
        header["typ"] = "JWT".into();
        let header = BASE64_URL_SAFE_NO_PAD.encode(header.to_string());
        let message = format!(
            "{header}.{}",
            BASE64_URL_SAFE_NO_PAD.encode(claims.to_string())
        );
        let invalid = || FieldError::redacted(self.field, "it must have a private RSA key in PEM");
        let signature = self.signature(&message).ok_or_else(invalid)?;
        Ok(format!(
            "{message}.{}",
            BASE64_URL_SAFE_NO_PAD.encode(signature)
        ))
    }

    pub(super) fn key_pair(&self) -> Option<RsaKeyPair> {
        match PrivateKeyDer::from_pem_slice(self.key.as_bytes()).ok()? {
            PrivateKeyDer::Pkcs1(key) => RsaKeyPair::from_der(key.secret_pkcs1_der()).ok(),
            key => RsaKeyPair::from_pkcs8(key.secret_der()).ok(),
        }
    }

    fn signature(&self, message: &str) -> Option<Vec<u8>> {
        let key = self.key_pair()?;
        let mut signature = vec![0; key.public_modulus_len()];
        key.sign(
            &RSA_PKCS1_SHA256,
            &SystemRandom::new(),
            message.as_bytes(),
            &mut signature,
        )
        .ok()?;
        Some(signature)
    }
}

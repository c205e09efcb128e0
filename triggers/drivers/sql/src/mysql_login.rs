//! Logins to MySQL and MariaDB.

use aws_lc_rs::digest::{Algorithm, Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256};
use aws_lc_rs::rsa::{OAEP_SHA1_MGF1SHA1, OaepPublicEncryptingKey, PublicEncryptingKey};
use ed25519_dalek::hazmat::{ExpandedSecretKey, raw_sign};
use ed25519_dalek::{Digest, Sha512};
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;

/// How the client proves that it knows the password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginMethod {
    /// `mysql_native_password`.
    Native,
    /// `caching_sha2_password`.
    CachingSha2,
    /// `sha256_password`.
    Sha256,
    /// `mysql_clear_password`.
    Cleartext,
    /// `client_ed25519` of MariaDB.
    Ed25519,
}

impl LoginMethod {
    /// Returns the method with a name.
    pub(crate) fn from_name(name: &[u8]) -> Option<Self> {
        let all = [
            Self::Native,
            Self::CachingSha2,
            Self::Sha256,
            Self::Cleartext,
            Self::Ed25519,
        ];
        all.into_iter()
            .find(|method| method.name().as_bytes() == name)
    }

    /// Name of the method in the protocol.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Native => "mysql_native_password",
            Self::CachingSha2 => "caching_sha2_password",
            Self::Sha256 => "sha256_password",
            Self::Cleartext => "mysql_clear_password",
            Self::Ed25519 => "client_ed25519",
        }
    }

    /// Returns the first response to the server's `nonce`.
    pub(crate) fn respond(self, password: &str, nonce: &[u8], is_encrypted: bool) -> Vec<u8> {
        match self {
            Self::Cleartext => with_zero(password),
            // The password takes the place of the secret key, although it may have any length.
            Self::Ed25519 => {
                let key = ExpandedSecretKey::from_bytes(&Sha512::digest(password).into());
                raw_sign::<Sha512>(&key, nonce, &(&key).into())
                    .to_bytes()
                    .into()
            }
            _ if password.is_empty() => Vec::new(),
            Self::Native => {
                let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, &[password.as_bytes()]);
                let twice = digest(&SHA1_FOR_LEGACY_USE_ONLY, &[&hash]);
                xor(&hash, &digest(&SHA1_FOR_LEGACY_USE_ONLY, &[nonce, &twice]))
            }
            Self::CachingSha2 => {
                let hash = digest(&SHA256, &[password.as_bytes()]);
                let twice = digest(&SHA256, &[&hash]);
                xor(&hash, &digest(&SHA256, &[&twice, nonce]))
            }
            Self::Sha256 if is_encrypted => with_zero(password),
            // Asks for the server's public key.
            Self::Sha256 => vec![1],
        }
    }
}

/// Returns the password as the server expects it on an encrypted connection.
pub(crate) fn with_zero(password: &str) -> Vec<u8> {
    let mut bytes = password.as_bytes().to_vec();
    bytes.push(0);
    bytes
}

/// Encrypts the password with the server's public key, which is PEM. Returns `None` if the key is invalid.
pub(crate) fn encrypt_password(password: &str, nonce: &[u8], key: &[u8]) -> Option<Vec<u8>> {
    let key = SubjectPublicKeyInfoDer::from_pem_slice(key).ok()?;
    let key = PublicEncryptingKey::from_der(&key).ok()?;
    let key = OaepPublicEncryptingKey::new(key).ok()?;
    let mut encrypted = vec![0; key.ciphertext_size()];
    let text = xor(&with_zero(password), nonce);
    key.encrypt(&OAEP_SHA1_MGF1SHA1, &text, &mut encrypted, None)
        .ok()?;
    Some(encrypted)
}

fn digest(algorithm: &'static Algorithm, parts: &[&[u8]]) -> Vec<u8> {
    let mut context = Context::new(algorithm);
    for part in parts {
        context.update(part);
    }
    context.finish().as_ref().to_vec()
}

/// Combines each byte of `data` with one of `mask`, which is repeated.
fn xor(data: &[u8], mask: &[u8]) -> Vec<u8> {
    let pairs = data.iter().zip(mask.iter().cycle());
    pairs.map(|(byte, mask)| byte ^ mask).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From the tests of Go's driver.
    #[test]
    fn responses_prove_the_password() {
        let nonce = [
            10, 47, 74, 111, 75, 73, 34, 48, 88, 76, 114, 74, 37, 13, 3, 80, 82, 2, 23, 21,
        ];
        let response = LoginMethod::CachingSha2.respond("secret", &nonce, false);
        let expected = [
            244, 144, 231, 111, 102, 217, 216, 102, 101, 206, 84, 217, 140, 120, 208, 172, 254, 47,
            176, 176, 139, 66, 61, 168, 7, 20, 72, 115, 211, 11, 49, 44,
        ];
        assert_eq!(response, expected);
        let nonce = [
            70, 114, 92, 94, 1, 38, 11, 116, 63, 114, 23, 101, 126, 103, 26, 95, 81, 17, 24, 21,
        ];
        let response = LoginMethod::Native.respond("secret", &nonce, false);
        let expected = [
            53, 177, 140, 159, 251, 189, 127, 53, 109, 252, 172, 50, 211, 192, 240, 164, 26, 48,
            207, 45,
        ];
        assert_eq!(response, expected);
    }
}

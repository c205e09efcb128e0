//! Private keys that are encrypted with a password, as `openssl pkcs8 -topk8` writes them.

use base64::prelude::{BASE64_STANDARD, Engine};
use pkcs8::EncryptedPrivateKeyInfoRef;

use super::der::fields;
use super::{MAX_ROUNDS, legacy_cipher, long_salt, to_pem};

/// The largest RSA key, of 8,192 bits, has less than 5 KiB.
const MAX_BYTES: usize = 8 << 10;

/// Like [`decrypt_key`], for a key in PEM.
pub(super) fn decrypt_pem(pem: &str, password: &str) -> Option<String> {
    let (_, rest) = pem.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----")?;
    let text: String = rest.split_once("-----")?.0.split_whitespace().collect();
    decrypt_key(&BASE64_STANDARD.decode(text).ok()?, password)
}

/// Decrypts a key in PKCS #8, and returns it in PEM. Returns `None` for a wrong password, another kind of encryption,
/// or too much work.
#[must_use]
pub fn decrypt_key(der: &[u8], password: &str) -> Option<String> {
    if der.len() + password.len() > MAX_BYTES {
        return None;
    }
    let Ok(key) = EncryptedPrivateKeyInfoRef::try_from(der) else {
        let [algorithm, data] = fields(der)?;
        return long_salt::decrypt(algorithm, data, password)
            .or_else(|| legacy_cipher::decrypt(algorithm, data, password))
            .map(|key| to_pem("PRIVATE KEY", &key));
    };
    if key
        .encryption_algorithm
        .pbes2()?
        .kdf
        .pbkdf2()?
        .iteration_count
        > MAX_ROUNDS
    {
        return None;
    }
    Some(to_pem(
        "PRIVATE KEY",
        key.decrypt(password).ok()?.as_bytes(),
    ))
}

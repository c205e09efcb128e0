//! AES with a key from PBKDF2 (RFC 8018), where the salt is longer than pkcs8 and p12-keystore allow.

use std::num::NonZeroU32;

use aws_lc_rs::cipher::{
    AES_128, AES_256, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey,
};
use aws_lc_rs::pbkdf2;
use pkcs8::der::Decode;
use pkcs8::pkcs5::pbes2::{EncryptionScheme, Pbkdf2Params, Pbkdf2Prf};

use super::MAX_ROUNDS;
use super::der::{content, fields, items, octets, sequence};

const MAX_SHORT_SALT: usize = 32;

/// `algorithm`, `data` and the result are DER. Returns `None` at once for what the libraries can read.
pub(super) fn decrypt(algorithm: &[u8], data: &[u8], password: &str) -> Option<Vec<u8>> {
    let [_pbes2, parameters] = fields(algorithm)?;
    let [derivation, scheme] = fields(parameters)?;
    let [_pbkdf2, parameters] = fields(derivation)?;
    // With another salt, pkcs8 reads the remaining parameters.
    let short_salt = octets(&[0; MAX_SHORT_SALT]);
    let mut parameters = items(parameters)?;
    let salt = content(std::mem::replace(parameters.first_mut()?, &short_salt))?;
    let parameters = Pbkdf2Params::from_der(&sequence(&parameters)).ok()?;
    let rounds = NonZeroU32::new(parameters.iteration_count)?;
    if salt.len() <= MAX_SHORT_SALT || rounds.get() > MAX_ROUNDS {
        return None;
    }
    let hash = match parameters.prf {
        Pbkdf2Prf::HmacWithSha1 => pbkdf2::PBKDF2_HMAC_SHA1,
        Pbkdf2Prf::HmacWithSha256 => pbkdf2::PBKDF2_HMAC_SHA256,
        _ => return None,
    };
    let scheme = EncryptionScheme::from_der(scheme).ok()?;
    let (cipher, iv) = match scheme {
        EncryptionScheme::Aes128Cbc { iv } => (&AES_128, iv),
        EncryptionScheme::Aes256Cbc { iv } => (&AES_256, iv),
        _ => return None,
    };
    let mut key = vec![0; scheme.key_size()];
    pbkdf2::derive(hash, rounds, salt, password.as_bytes(), &mut key);
    let key =
        PaddedBlockDecryptingKey::cbc_pkcs7(UnboundCipherKey::new(cipher, &key).ok()?).ok()?;
    let mut data = content(data)?.to_vec();
    let plain = key
        .decrypt(&mut data, DecryptionContext::Iv128(iv.into()))
        .ok()?;
    // The padding alone lets one of 256 wrong passwords pass.
    content(plain)?;
    Some(plain.to_vec())
}

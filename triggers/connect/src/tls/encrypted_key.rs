//! Private keys that are encrypted with a password, as `openssl pkcs8 -topk8` writes them.

use std::num::NonZeroU32;

use aws_lc_rs::cipher::{self, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey};
use aws_lc_rs::pbkdf2;
use base64::prelude::{BASE64_STANDARD, Engine};
use yasna::{ASN1Result, BERReader};

use super::{MAX_ROUNDS, pkcs12_cipher};

/// An object identifier, and its parameters in DER.
pub(super) type Algorithm = (Vec<u64>, Vec<u8>);

/// Decrypts a key. Both forms are PEM. Returns `None` for a wrong password or another kind of encryption.
pub(super) fn decrypt_pem(pem: &str, password: &str) -> Option<String> {
    let (_, rest) = pem.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----")?;
    let text: String = rest.split_once("-----")?.0.split_whitespace().collect();
    decrypt_der(&BASE64_STANDARD.decode(text).ok()?, password)
}

/// Like [`decrypt_pem`], for an encrypted key in DER.
pub(super) fn decrypt_der(der: &[u8], password: &str) -> Option<String> {
    let (algorithm, data) = yasna::parse_der(der, |der| {
        der.read_sequence(|key| Ok((algorithm(key.next())?, key.next().read_bytes()?)))
    })
    .ok()?;
    Some(to_pem("PRIVATE KEY", &decrypt(&algorithm, data, password)?))
}

pub(super) fn to_pem(label: &str, der: &[u8]) -> String {
    format!(
        "-----BEGIN {label}-----\n{}\n-----END {label}-----\n",
        BASE64_STANDARD.encode(der)
    )
}

pub(super) fn decrypt(
    (scheme, parameters): &Algorithm,
    data: Vec<u8>,
    password: &str,
) -> Option<Vec<u8>> {
    match scheme[..] {
        [1, 2, 840, 113_549, 1, 5, 13] => decrypt_pbes2(parameters, data, password),
        [1, 2, 840, 113_549, 1, 12, 1, cipher] => {
            pkcs12_cipher::decrypt(cipher, parameters, data, password)
        }
        _ => None,
    }
}

/// RFC 8018.
fn decrypt_pbes2(parameters: &[u8], mut data: Vec<u8>, password: &str) -> Option<Vec<u8>> {
    let ((_, derivation), (cipher, iv)) = yasna::parse_der(parameters, |der| {
        der.read_sequence(|fields| Ok((algorithm(fields.next())?, algorithm(fields.next())?)))
    })
    .ok()?;
    let (cipher, length) = match cipher[..] {
        [2, 16, 840, 1, 101, 3, 4, 1, 2] => (&cipher::AES_128, cipher::AES_128_KEY_LEN),
        [2, 16, 840, 1, 101, 3, 4, 1, 42] => (&cipher::AES_256, cipher::AES_256_KEY_LEN),
        _ => return None,
    };
    let key = UnboundCipherKey::new(cipher, &derive_pbkdf2(&derivation, password, length)?).ok()?;
    let key = PaddedBlockDecryptingKey::cbc_pkcs7(key).ok()?;
    let iv = yasna::parse_der(&iv, |der| der.read_bytes()).ok()?;
    let iv = DecryptionContext::Iv128(iv.as_slice().try_into().ok()?);
    Some(key.decrypt(&mut data, iv).ok()?.to_vec())
}

fn derive_pbkdf2(parameters: &[u8], password: &str, length: usize) -> Option<Vec<u8>> {
    let (salt, rounds, hash) = yasna::parse_der(parameters, |der| {
        der.read_sequence(|fields| {
            let (salt, rounds) = (fields.next().read_bytes()?, fields.next().read_u32()?);
            let _key_length = fields.read_optional(|der| der.read_u32())?;
            Ok((
                salt,
                rounds,
                fields.read_optional(|der| Ok(algorithm(der)?.0))?,
            ))
        })
    })
    .ok()?;
    let hash = match hash.as_deref() {
        None | Some([1, 2, 840, 113_549, 2, 7]) => pbkdf2::PBKDF2_HMAC_SHA1,
        Some([1, 2, 840, 113_549, 2, 9]) => pbkdf2::PBKDF2_HMAC_SHA256,
        Some(_) => return None,
    };
    let rounds = NonZeroU32::new(rounds).filter(|rounds| rounds.get() <= MAX_ROUNDS)?;
    let mut key = vec![0; length];
    pbkdf2::derive(hash, rounds, &salt, password.as_bytes(), &mut key);
    Some(key)
}

/// Reads an `AlgorithmIdentifier`.
pub(super) fn algorithm(der: BERReader<'_, '_>) -> ASN1Result<Algorithm> {
    der.read_sequence(|fields| {
        let id = fields.next().read_oid()?.into_components();
        Ok((
            id,
            fields
                .read_optional(|der| der.read_der())?
                .unwrap_or_default(),
        ))
    })
}

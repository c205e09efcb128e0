//! Private keys that are encrypted with PBES2 (RFC 8018), as `openssl pkcs8 -topk8` writes them.

use std::num::NonZeroU32;

use aws_lc_rs::cipher::{self, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey};
use aws_lc_rs::pbkdf2;
use base64::prelude::{BASE64_STANDARD, Engine};
use yasna::{ASN1Result, BERReader};

/// The key states how much work its decryption takes. OpenSSL uses 2,048 rounds, and Java 10,000.
pub(super) const MAX_ROUNDS: u32 = 10_000;

/// An object identifier.
type Oid = Vec<u64>;

/// Parameters of PBKDF2.
struct Derivation {
    salt: Vec<u8>,
    rounds: u32,
    hash: Option<Oid>,
}

/// Decrypts a key. Both forms are PEM. Returns `None` for a wrong password or another kind of encryption.
pub(super) fn decrypt(pem: &str, password: &str) -> Option<String> {
    let (_, rest) = pem.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----")?;
    let text: String = rest.split_once("-----")?.0.split_whitespace().collect();
    let der = BASE64_STANDARD.decode(text).ok()?;
    let parsed = yasna::parse_der(&der, |der| {
        der.read_sequence(|key| Ok((algorithm(key.next(), pbes2)?.1, key.next().read_bytes()?)))
    });
    let ((derivation, cipher, iv), mut data) = parsed.ok()?;
    let (cipher, length) = match cipher[..] {
        [2, 16, 840, 1, 101, 3, 4, 1, 2] => (&cipher::AES_128, cipher::AES_128_KEY_LEN),
        [2, 16, 840, 1, 101, 3, 4, 1, 42] => (&cipher::AES_256, cipher::AES_256_KEY_LEN),
        _ => return None,
    };
    let key = UnboundCipherKey::new(cipher, &derivation.key(password, length)?).ok()?;
    let key = PaddedBlockDecryptingKey::cbc_pkcs7(key).ok()?;
    let iv = DecryptionContext::Iv128(iv.as_slice().try_into().ok()?);
    let plain = BASE64_STANDARD.encode(key.decrypt(&mut data, iv).ok()?);
    let label = "PRIVATE KEY";
    Some(format!(
        "-----BEGIN {label}-----\n{plain}\n-----END {label}-----\n"
    ))
}

impl Derivation {
    fn read(der: BERReader<'_, '_>) -> ASN1Result<Self> {
        der.read_sequence(|fields| {
            let salt = fields.next().read_bytes()?;
            let rounds = fields.next().read_u32()?;
            let _key_length = fields.read_optional(|der| der.read_u32())?;
            let hash = fields.read_optional(|der| Ok(algorithm(der, |der| der.read_null())?.0))?;
            Ok(Self { salt, rounds, hash })
        })
    }

    fn key(&self, password: &str, length: usize) -> Option<Vec<u8>> {
        let hash = match self.hash.as_deref() {
            None | Some([1, 2, 840, 113_549, 2, 7]) => pbkdf2::PBKDF2_HMAC_SHA1,
            Some([1, 2, 840, 113_549, 2, 9]) => pbkdf2::PBKDF2_HMAC_SHA256,
            Some(_) => return None,
        };
        let rounds = NonZeroU32::new(self.rounds).filter(|rounds| rounds.get() <= MAX_ROUNDS)?;
        let mut key = vec![0; length];
        pbkdf2::derive(hash, rounds, &self.salt, password.as_bytes(), &mut key);
        Some(key)
    }
}

/// Reads how the key is derived, the cipher, and its initialisation vector.
fn pbes2(der: BERReader<'_, '_>) -> ASN1Result<(Derivation, Oid, Vec<u8>)> {
    der.read_sequence(|fields| {
        let (_, derivation) = algorithm(fields.next(), Derivation::read)?;
        let (cipher, iv) = algorithm(fields.next(), |der| der.read_bytes())?;
        Ok((derivation, cipher, iv))
    })
}

/// Reads an `AlgorithmIdentifier`.
fn algorithm<T>(
    der: BERReader<'_, '_>,
    parameters: fn(BERReader<'_, '_>) -> ASN1Result<T>,
) -> ASN1Result<(Oid, T)> {
    der.read_sequence(|fields| {
        let oid = fields.next().read_oid()?.into_components();
        Ok((oid, parameters(fields.next())?))
    })
}

//! Certificates with their key in PKCS #12 (RFC 7292), known as PFX.

use p12_keystore::{Pkcs12Archive, Pkcs12Limits};
use yasna::{Tag, construct_der, encode_der};

use super::der::{content, fields, identifier, items, kind, octets, sequence};
use super::{legacy_cipher, long_salt};

/// Maximum work for all parts of a file, in rounds of PBKDF2. It allows Java's 10,000 rounds with each cipher.
/// What the library cannot decrypt is not counted: that has the limit of a single key.
pub(crate) const MAX_TOTAL_ROUNDS: u32 = 60_000;
/// One part has the key, and another one the certificates.
const MAX_PARTS: usize = 2;
const MAX_BYTES: usize = 48 << 10;
/// The password is hashed again for each part.
const MAX_PASSWORD_BYTES: usize = 1 << 10;

const DATA: &[u64] = &[1, 2, 840, 113_549, 1, 7, 1];
const KEY_BAG: &[u64] = &[1, 2, 840, 113_549, 1, 12, 10, 1, 1];
const ENCRYPTED_KEY_BAG: &[u64] = &[1, 2, 840, 113_549, 1, 12, 10, 1, 2];
const CERTIFICATE_BAG: &[u64] = &[1, 2, 840, 113_549, 1, 12, 10, 1, 3];

/// Returns the first key and the certificates in PEM. Returns `None` for a wrong password, another format, or too much
/// work.
#[must_use]
pub fn unpack_pkcs12(file: &[u8], password: &str) -> Option<String> {
    if file.len() > MAX_BYTES || password.len() > MAX_PASSWORD_BYTES {
        return None;
    }
    unpack(&essentials(file, password)?, password)
}

/// Writes the file again without what we do not need and p12-keystore may refuse: the MAC, further keys, and long salts.
/// The MAC protects nothing here, because the file and its password come from the same place.
fn essentials(file: &[u8], password: &str) -> Option<Vec<u8>> {
    let [_version, all_parts] = fields(file)?;
    let (mut parts, mut has_key) = (Vec::new(), false);
    for part in items(content(value_of(all_parts)?)?)?
        .into_iter()
        .take(MAX_PARTS)
    {
        let Some(all_bags) = bags_of(part, password) else {
            parts.push(part.to_vec());
            continue;
        };
        let mut bags = Vec::new();
        for bag in items(&all_bags)? {
            let (kind, value) = (kind(bag)?, value_of(bag)?);
            match &kind[..] {
                KEY_BAG | CERTIFICATE_BAG => bags.push(typed(&kind, value)),
                ENCRYPTED_KEY_BAG if !has_key => {
                    has_key = true;
                    let [algorithm, data] = fields(value)?;
                    bags.push(match decrypt_unusual(algorithm, data, password) {
                        Some(key) => typed(KEY_BAG, &key),
                        None => typed(&kind, value),
                    });
                }
                _ => {}
            }
        }
        parts.push(plain_list(&bags));
    }
    Some(file_of(&parts))
}

/// Returns `None` if the part is left to the library.
fn bags_of(part: &[u8], password: &str) -> Option<Vec<u8>> {
    if kind(part)? == DATA {
        return content(value_of(part)?).map(Vec::from);
    }
    let [_version, encrypted] = fields(value_of(part)?)?;
    let [_kind, algorithm, data] = fields(encrypted)?;
    decrypt_unusual(algorithm, data, password)
}

/// Decrypts only what p12-keystore would refuse.
fn decrypt_unusual(algorithm: &[u8], data: &[u8], password: &str) -> Option<Vec<u8>> {
    let has_wide_character = password.chars().any(|character| character >= '\u{ffff}');
    long_salt::decrypt(algorithm, data, password).or_else(|| {
        has_wide_character.then(|| legacy_cipher::decrypt(algorithm, data, password))?
    })
}

fn file_of(parts: &[Vec<u8>]) -> Vec<u8> {
    let version = 3_u32;
    sequence(&[encode_der(&version), plain_list(parts)])
}

fn plain_list(items: &[Vec<u8>]) -> Vec<u8> {
    typed(DATA, &octets(&sequence(items)))
}

/// Writes a part or a bag.
fn typed(kind: &[u64], value: &[u8]) -> Vec<u8> {
    let value = construct_der(|der| der.write_tagged(Tag::context(0), |der| der.write_der(value)));
    sequence(&[identifier(kind), value])
}

fn value_of(typed: &[u8]) -> Option<&[u8]> {
    let [_kind, value] = fields(typed)?;
    content(value)
}

fn unpack(file: &[u8], password: &str) -> Option<String> {
    // A cost of 0 for scrypt would pass the limit, and then panic in pkcs5.
    let limits = Pkcs12Limits::default()
        .max_kdf_cost(MAX_TOTAL_ROUNDS.into())
        .allow_scrypt(false);
    let archive = Pkcs12Archive::from_pkcs12_with_limits(file, password, &limits).ok()?;
    let mut pem = super::to_pem("PRIVATE KEY", archive.keys.first()?.key.as_der());
    for bag in &archive.certs {
        pem += &super::to_pem("CERTIFICATE", bag.cert.as_der());
    }
    Some(pem)
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::cipher::{AES_256, PaddedBlockEncryptingKey, UnboundCipherKey};
    use aws_lc_rs::pbkdf2::{PBKDF2_HMAC_SHA1, derive};
    use rcgen::{CertificateParams, KeyPair};

    use super::super::{decrypt_key, to_pem};
    use super::*;

    /// Returns the algorithm and the data. OpenSSL 3.0 cannot choose the length of a salt.
    fn encrypt(plain: &[u8], salt: &[u8], rounds: u32) -> [Vec<u8>; 2] {
        let (mut key, mut data) = ([0; 32], plain.to_vec());
        derive(
            PBKDF2_HMAC_SHA1,
            rounds.try_into().unwrap(),
            salt,
            b"open",
            &mut key,
        );
        let key =
            PaddedBlockEncryptingKey::cbc_pkcs7(UnboundCipherKey::new(&AES_256, &key).unwrap());
        let context = key.unwrap().encrypt(&mut data).unwrap();
        let iv = octets((&context).try_into().unwrap());
        let pkcs5 = |number, parameters: [Vec<u8>; 2]| {
            sequence(&[
                identifier(&[1, 2, 840, 113_549, 1, 5, number]),
                sequence(&parameters),
            ])
        };
        let aes = sequence(&[identifier(&[2, 16, 840, 1, 101, 3, 4, 1, 42]), iv]);
        [
            pkcs5(13, [pkcs5(12, [octets(salt), encode_der(&rounds)]), aes]),
            octets(&data),
        ]
    }

    #[test]
    fn salts_of_any_length_and_further_keys_do_no_harm() {
        let pair = KeyPair::generate().unwrap();
        let certificate = CertificateParams::default().self_signed(&pair).unwrap();
        let key_pem = to_pem("PRIVATE KEY", pair.serialized_der());
        let pem = key_pem.clone() + &to_pem("CERTIFICATE", certificate.der());
        let x509 = typed(
            &[1, 2, 840, 113_549, 1, 9, 22, 1],
            &octets(certificate.der()),
        );
        let certificates = sequence(&[typed(CERTIFICATE_BAG, &x509)]);
        for salt in [32, 33, 64].map(|length| vec![7; length]) {
            let [key, slow_key] =
                [10, 40_000].map(|rounds| sequence(&encrypt(pair.serialized_der(), &salt, rounds)));
            assert_eq!(decrypt_key(&key, "open").unwrap(), key_pem);
            assert_eq!(decrypt_key(&key, "wrong"), None);
            assert_eq!(decrypt_key(&slow_key, "open"), None);

            let [algorithm, mut data] = encrypt(&certificates, &salt, 10);
            // In a part, the data has the tag [0].
            data[0] = 0x80;
            let part = sequence(&[
                encode_der(&0_u32),
                sequence(&[identifier(DATA), algorithm, data]),
            ]);
            let file = file_of(&[
                typed(&[1, 2, 840, 113_549, 1, 7, 6], &part),
                plain_list(&[key, slow_key].map(|key| typed(ENCRYPTED_KEY_BAG, &key))),
            ]);
            assert_eq!(unpack_pkcs12(&file, "open").unwrap(), pem);
            assert_eq!(unpack_pkcs12(&file, "wrong"), None);
        }
    }

    #[test]
    fn a_length_that_overflows_is_refused() {
        let value = b"\x04\x88\xff\xff\xff\xff\xff\xff\xff\xf6";
        assert_eq!(unpack_pkcs12(&file_of(&[typed(DATA, value)]), ""), None);
        assert_eq!(
            decrypt_key(&sequence(&[typed(DATA, value), octets(&[])]), ""),
            None
        );
    }
}

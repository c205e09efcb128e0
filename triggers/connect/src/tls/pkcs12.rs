//! Certificates with their key in PKCS #12 (RFC 7292), known as PFX.

use yasna::models::ObjectIdentifier;
use yasna::{DERWriter, Tag, construct_der};

/// Maximum work for all parts of a file, in rounds of PBKDF2. It allows Java's 10,000 rounds with each cipher.
pub(crate) const MAX_TOTAL_ROUNDS: u32 = 50_000;
const MAX_BYTES: usize = 48 << 10;
/// The password is hashed again for each part.
const MAX_PASSWORD_BYTES: usize = 1 << 10;

const DATA: &[u64] = &[1, 2, 840, 113_549, 1, 7, 1];
const ENCRYPTED_KEY_BAG: &[u64] = &[1, 2, 840, 113_549, 1, 12, 10, 1, 2];

/// Returns the first key and the certificates in PEM. Returns `None` for a wrong password, another format, or too much
/// work, and always without the cargo feature `pkcs12`.
#[must_use]
pub fn unpack_pkcs12(file: &[u8], password: &str) -> Option<String> {
    if file.len() > MAX_BYTES || password.len() > MAX_PASSWORD_BYTES {
        return None;
    }
    unpack(file, password, MAX_TOTAL_ROUNDS)
}

/// Decrypts a single key with a cipher of PKCS #12, such as `PBE-SHA1-3DES`. pkcs8 lacks these ciphers, and p12-keystore
/// reads only whole files. So the key is put into one.
pub(super) fn decrypt_legacy_key(key: &[u8], password: &str, max_rounds: u32) -> Option<String> {
    let list_of_one = |kind, value: &[u8]| {
        let list =
            construct_der(|der| der.write_sequence(|list| write_typed(list.next(), kind, value)));
        construct_der(|der| der.write_bytes(&list))
    };
    let parts = list_of_one(DATA, &list_of_one(ENCRYPTED_KEY_BAG, key));
    let file = construct_der(|der| {
        der.write_sequence(|file| {
            let version = 3;
            file.next().write_u8(version);
            write_typed(file.next(), DATA, &parts);
        });
    });
    // The library counts a round for Triple DES as one and a half.
    unpack(&file, password, max_rounds * 3 / 2)
}

fn write_typed(der: DERWriter<'_>, kind: &[u64], value: &[u8]) {
    der.write_sequence(|fields| {
        fields.next().write_oid(&ObjectIdentifier::from_slice(kind));
        fields
            .next()
            .write_tagged(Tag::context(0), |der| der.write_der(value));
    });
}

#[cfg(feature = "pkcs12")]
fn unpack(file: &[u8], password: &str, max_rounds: u32) -> Option<String> {
    use p12_keystore::{Pkcs12Archive, Pkcs12Limits};

    // A cost of 0 for scrypt would pass the limit, and then panic in pkcs5.
    let limits = Pkcs12Limits::default()
        .max_kdf_cost(max_rounds.into())
        .allow_scrypt(false);
    let archive = Pkcs12Archive::from_pkcs12_with_limits(file, password, &limits).ok()?;
    let mut pem = super::to_pem("PRIVATE KEY", archive.keys.first()?.key.as_der());
    for bag in &archive.certs {
        pem += &super::to_pem("CERTIFICATE", bag.cert.as_der());
    }
    Some(pem)
}

#[cfg(not(feature = "pkcs12"))]
fn unpack(_file: &[u8], _password: &str, _max_rounds: u32) -> Option<String> {
    None
}

//! The ciphers of PKCS #12 (RFC 7292, appendix C), where p12-keystore cannot be used: it reads no single key, and takes
//! no password with a character from U+FFFF on.

use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeDecrypt, KeyIvInit};
use pkcs8::der::Decode;
use pkcs12::kdf::Pkcs12KeyType::{EncryptionKey, Iv};
use pkcs12::kdf::derive_key;

use super::MAX_ROUNDS;
use super::der::{content, fields, kind};

const TRIPLE_DES: &[u64] = &[1, 2, 840, 113_549, 1, 12, 1, 3];
const RC2_40: &[u64] = &[1, 2, 840, 113_549, 1, 12, 1, 6];

/// `algorithm`, `data` and the result are DER. Returns `None` at once for other ciphers.
pub(super) fn decrypt(algorithm: &[u8], data: &[u8], password: &str) -> Option<Vec<u8>> {
    let [_cipher, parameters] = fields(algorithm)?;
    let [salt, rounds] = fields(parameters)?;
    let (salt, rounds) = (content(salt)?, i32::from_der(rounds).ok()?);
    if rounds.unsigned_abs() > MAX_ROUNDS {
        return None;
    }
    let units = password.encode_utf16().chain([0]);
    let password: Vec<u8> = units.flat_map(u16::to_be_bytes).collect();
    let derive = |part, bytes| derive_key::<sha1::Sha1>(&password, salt, part, rounds, bytes).ok();
    let mut data = content(data)?.to_vec();
    let plain = match &kind(algorithm)?[..] {
        TRIPLE_DES => Decryptor::<des::TdesEde3>::new_from_slices(
            &derive(EncryptionKey, 24)?,
            &derive(Iv, 8)?,
        )
        .ok()?
        .decrypt_padded::<Pkcs7>(&mut data),
        RC2_40 => {
            Decryptor::<rc2::Rc2>::new_from_slices(&derive(EncryptionKey, 5)?, &derive(Iv, 8)?)
                .ok()?
                .decrypt_padded::<Pkcs7>(&mut data)
        }
        _ => return None,
    };
    // The padding alone lets one of 256 wrong passwords pass.
    plain
        .ok()
        .filter(|plain| content(plain).is_some())
        .map(Vec::from)
}

//! The encryption types with AES: those with SHA-1 (RFC 3961 and 3962), and those with SHA-2 (RFC 8009).

use std::num::NonZeroU32;

use aws_lc_rs::cipher::{
    AES_128, AES_256, DecryptingKey, DecryptionContext, EncryptingKey, EncryptionContext,
    UnboundCipherKey,
};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::{hmac, pbkdf2};
use neap_connect::PollError;

use crate::error::{SOURCE_NAME, malformed};

const BLOCK: usize = 16;
const ZERO_IV: [u8; BLOCK] = [0; BLOCK];

// Each usage of a key has three derived ones.
const FOR_CHECKSUM: u8 = 0x99;
const FOR_ENCRYPTION: u8 = 0xaa;
const FOR_INTEGRITY: u8 = 0x55;

/// An encryption type with its number.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Cipher {
    Aes128Sha1 = 17,
    Aes256Sha1 = 18,
    Aes128Sha256 = 19,
    Aes256Sha384 = 20,
}

/// What a key protects (RFC 4120, section 7.5.1, and RFC 4121, section 2).
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    Timestamp = 1,
    LoginReply = 3,
    TicketRequestBody = 6,
    TicketRequest = 7,
    TicketReply = 8,
    ServiceRequest = 11,
    ServerToken = 22,
    ClientToken = 24,
}

impl Cipher {
    /// In the order that MIT Kerberos prefers.
    pub(crate) const ALL: [Self; 4] = [
        Self::Aes256Sha1,
        Self::Aes128Sha1,
        Self::Aes256Sha384,
        Self::Aes128Sha256,
    ];

    pub(crate) fn numbered(number: i64) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|cipher| *cipher as i64 == number)
    }

    pub(crate) fn checksum_type(self) -> u8 {
        match self {
            Self::Aes128Sha1 => 15,
            Self::Aes256Sha1 => 16,
            Self::Aes128Sha256 => 19,
            Self::Aes256Sha384 => 20,
        }
    }

    /// Rounds of PBKDF2, unless the KDC names others.
    pub(crate) fn default_rounds(self) -> u32 {
        if self.has_sha1() { 4_096 } else { 32_768 }
    }

    pub(crate) fn mac_bytes(self) -> usize {
        match self {
            Self::Aes128Sha1 | Self::Aes256Sha1 => 12,
            Self::Aes128Sha256 => 16,
            Self::Aes256Sha384 => 24,
        }
    }

    pub(crate) fn key_bytes(self) -> usize {
        match self {
            Self::Aes128Sha1 | Self::Aes128Sha256 => 16,
            Self::Aes256Sha1 | Self::Aes256Sha384 => 32,
        }
    }

    fn has_sha1(self) -> bool {
        matches!(self, Self::Aes128Sha1 | Self::Aes256Sha1)
    }
}

#[derive(Clone)]
pub(crate) struct Key {
    pub(crate) cipher: Cipher,
    bytes: Vec<u8>,
}

impl Key {
    /// Returns `None` for other encryption types.
    pub(crate) fn new(cipher: i64, bytes: &[u8]) -> Option<Self> {
        let cipher = Cipher::numbered(cipher).filter(|cipher| cipher.key_bytes() == bytes.len())?;
        Some(Self {
            cipher,
            bytes: bytes.to_vec(),
        })
    }

    pub(crate) fn from_password(
        cipher: Cipher,
        password: &str,
        salt: &[u8],
        rounds: NonZeroU32,
    ) -> Result<Self, PollError> {
        let (derivation, prefix) = match cipher {
            Cipher::Aes128Sha1 | Cipher::Aes256Sha1 => (pbkdf2::PBKDF2_HMAC_SHA1, ""),
            Cipher::Aes128Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, "aes128-cts-hmac-sha256-128\0"),
            Cipher::Aes256Sha384 => (pbkdf2::PBKDF2_HMAC_SHA384, "aes256-cts-hmac-sha384-192\0"),
        };
        let mut bytes = vec![0; cipher.key_bytes()];
        pbkdf2::derive(
            derivation,
            rounds,
            &[prefix.as_bytes(), salt].concat(),
            password.as_bytes(),
            &mut bytes,
        );
        Self { cipher, bytes }.derive(b"kerberos", cipher.key_bytes())
    }

    pub(crate) fn checksum(&self, usage: Usage, data: &[u8]) -> Result<Vec<u8>, PollError> {
        Ok(self
            .for_usage(usage, FOR_CHECKSUM)?
            .hmac(data, self.cipher.mac_bytes()))
    }

    pub(crate) fn encrypt(&self, usage: Usage, message: &[u8]) -> Result<Vec<u8>, PollError> {
        let plain = [&random::<BLOCK>()?[..], message].concat();
        let encrypted = self
            .for_usage(usage, FOR_ENCRYPTION)?
            .encrypt_cts(&plain)
            .map_err(|_| malformed())?;
        let mac = self.mac(usage, &plain, &encrypted)?;
        Ok([encrypted, mac].concat())
    }

    pub(crate) fn decrypt(&self, usage: Usage, message: &[u8]) -> Result<Vec<u8>, PollError> {
        let (encrypted, mac) =
            message.split_at(message.len().saturating_sub(self.cipher.mac_bytes()));
        let mut plain = self
            .for_usage(usage, FOR_ENCRYPTION)?
            .decrypt_cts(encrypted)
            .map_err(|_| malformed())?;
        verify_slices_are_equal(mac, &self.mac(usage, &plain, encrypted)?).map_err(|_| {
            PollError::login(SOURCE_NAME, "its reply is for another password or key")
        })?;
        // The first block is random.
        Ok(plain.split_off(BLOCK))
    }

    fn mac(&self, usage: Usage, plain: &[u8], encrypted: &[u8]) -> Result<Vec<u8>, PollError> {
        let signed = if self.cipher.has_sha1() {
            plain
        } else {
            &[&ZERO_IV, encrypted].concat()
        };
        Ok(self
            .for_usage(usage, FOR_INTEGRITY)?
            .hmac(signed, self.cipher.mac_bytes()))
    }

    fn for_usage(&self, usage: Usage, purpose: u8) -> Result<Self, PollError> {
        let length = if purpose == FOR_ENCRYPTION || self.cipher.has_sha1() {
            self.cipher.key_bytes()
        } else {
            self.cipher.mac_bytes()
        };
        self.derive(&[0, 0, 0, usage as u8, purpose], length)
    }

    fn derive(&self, label: &[u8], length: usize) -> Result<Self, PollError> {
        let bytes = if self.cipher.has_sha1() {
            // With zeros after it, CBC encrypts each block again to get the next one.
            self.encrypt_cbc(&fold(label), length)
                .map_err(|_| malformed())?
        } else {
            let (counter, bits) = (1_u32.to_be_bytes(), (8 * length as u32).to_be_bytes());
            self.hmac(&[&counter, label, &[0], &bits].concat(), length)
        };
        Ok(Self {
            cipher: self.cipher,
            bytes,
        })
    }

    fn hmac(&self, data: &[u8], length: usize) -> Vec<u8> {
        let algorithm = match self.cipher {
            Cipher::Aes128Sha1 | Cipher::Aes256Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Cipher::Aes128Sha256 => hmac::HMAC_SHA256,
            Cipher::Aes256Sha384 => hmac::HMAC_SHA384,
        };
        hmac::sign(&hmac::Key::new(algorithm, &self.bytes), data).as_ref()[..length].to_vec()
    }

    /// Ciphertext stealing is CBC with the last two blocks swapped, and cut to the length of the plain text.
    fn encrypt_cts(&self, plain: &[u8]) -> Result<Vec<u8>, Unspecified> {
        let mut data = self.encrypt_cbc(plain, plain.len().next_multiple_of(BLOCK))?;
        data[last_two_blocks(plain)?..].rotate_left(BLOCK);
        data.truncate(plain.len());
        Ok(data)
    }

    fn decrypt_cts(&self, encrypted: &[u8]) -> Result<Vec<u8>, Unspecified> {
        let (head, tail) = encrypted.split_at(last_two_blocks(encrypted)?);
        let (last, cut) = tail.split_at(BLOCK);
        // The last plain block was padded with zeros, so its decryption ends with the bytes that were cut off.
        let stolen = self.decrypt_cbc(last.to_vec())?;
        let mut plain = self.decrypt_cbc([head, cut, &stolen[cut.len()..], last].concat())?;
        plain.truncate(encrypted.len());
        Ok(plain)
    }

    /// Pads with zeros to `length`.
    fn encrypt_cbc(&self, plain: &[u8], length: usize) -> Result<Vec<u8>, Unspecified> {
        let mut data = plain.to_vec();
        data.resize(length, 0);
        EncryptingKey::cbc(self.aes()?)?
            .less_safe_encrypt(&mut data, EncryptionContext::Iv128(ZERO_IV.into()))?;
        Ok(data)
    }

    fn decrypt_cbc(&self, mut data: Vec<u8>) -> Result<Vec<u8>, Unspecified> {
        DecryptingKey::cbc(self.aes()?)?
            .decrypt(&mut data, DecryptionContext::Iv128(ZERO_IV.into()))?;
        Ok(data)
    }

    fn aes(&self) -> Result<UnboundCipherKey, Unspecified> {
        UnboundCipherKey::new(
            if self.bytes.len() == 16 {
                &AES_128
            } else {
                &AES_256
            },
            &self.bytes,
        )
    }
}

/// Returns where they begin. Every message has more than one block.
fn last_two_blocks(data: &[u8]) -> Result<usize, Unspecified> {
    data.len()
        .next_multiple_of(BLOCK)
        .checked_sub(2 * BLOCK)
        .ok_or(Unspecified)
}

/// Stretches a label to one block with n-fold (RFC 3961, section 5.1). The label has 2 to 8 bytes.
fn fold(label: &[u8]) -> [u8; BLOCK] {
    const ROTATION: usize = 13;
    let mut value = label
        .iter()
        .fold(0, |value, byte| value << 8 | u64::from(*byte));
    let mut repeated = label.to_vec();
    while !repeated.len().is_multiple_of(BLOCK) {
        value = value >> ROTATION | (value % (1 << ROTATION)) << (8 * label.len() - ROTATION);
        repeated.extend(&value.to_be_bytes()[8 - label.len()..]);
    }
    let blocks = repeated.as_chunks().0.iter();
    let sum = blocks.fold(0_u128, |sum, block| {
        let (sum, carry) = sum.overflowing_add(u128::from_be_bytes(*block));
        sum + u128::from(carry)
    });
    sum.to_be_bytes()
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N], PollError> {
    let random = aws_lc_rs::rand::generate(&aws_lc_rs::rand::SystemRandom::new());
    Ok(random
        .map_err(|_| PollError::login(SOURCE_NAME, "the system has no random numbers"))?
        .expose())
}

#[cfg(test)]
mod tests {
    use neap_triggers::testing::damaged;

    use super::*;

    /// RFC 3962, appendix B.
    #[test]
    fn a_password_gives_the_published_key() {
        let key = Key::from_password(
            Cipher::Aes128Sha1,
            "password",
            b"ATHENA.MIT.EDUraeburn",
            NonZeroU32::MIN,
        );
        assert_eq!(
            key.unwrap().bytes,
            0x4226_3c6e_89f4_fc28_b8df_68ee_0979_9f15_u128.to_be_bytes()
        );
    }

    #[test]
    fn only_an_unchanged_message_is_decrypted() {
        for cipher in Cipher::ALL {
            let key = Key::from_password(cipher, "password", b"salt", NonZeroU32::MIN).unwrap();
            for length in [1, 15, 16, 17, 48] {
                let message: Vec<u8> = (0..length).collect();
                let encrypted = key.encrypt(Usage::Timestamp, &message).unwrap();
                assert_eq!(key.decrypt(Usage::Timestamp, &encrypted), Ok(message));
                assert!(key.decrypt(Usage::LoginReply, &encrypted).is_err());
                for variant in damaged(&encrypted) {
                    assert_eq!(
                        key.decrypt(Usage::Timestamp, &variant).is_ok(),
                        variant == encrypted
                    );
                }
            }
        }
    }
}

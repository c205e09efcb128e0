//! The older ciphers of PKCS #12 (RFC 7292, appendices B and C). Windows and Azure still export certificates with them.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeDecrypt, KeyIvInit};

use super::MAX_ROUNDS;

// The last number of a cipher's object identifier.
const TRIPLE_DES: u64 = 3;
const RC2_40: u64 = 6;

// What is derived.
const KEY: u8 = 1;
const IV: u8 = 2;

/// The block size of SHA-1.
const BLOCK: usize = 64;

pub(super) fn decrypt(
    cipher: u64,
    parameters: &[u8],
    mut data: Vec<u8>,
    password: &str,
) -> Option<Vec<u8>> {
    let (salt, rounds): (Vec<u8>, u32) = yasna::decode_der(parameters)
        .ok()
        .filter(|(_, rounds)| *rounds <= MAX_ROUNDS)?;
    let password: Vec<u8> = password
        .encode_utf16()
        .chain([0])
        .flat_map(u16::to_be_bytes)
        .collect();
    let seed = [fill_blocks(&salt), fill_blocks(&password)].concat();
    let derive = |purpose, length| derive(purpose, seed.clone(), rounds, length);
    let iv = derive(IV, 8);
    let plain = match cipher {
        TRIPLE_DES => Decryptor::<des::TdesEde3>::new_from_slices(&derive(KEY, 24), &iv)
            .ok()?
            .decrypt_padded::<Pkcs7>(&mut data),
        RC2_40 => Decryptor::<rc2::Rc2>::new_from_slices(&derive(KEY, 5), &iv)
            .ok()?
            .decrypt_padded::<Pkcs7>(&mut data),
        _ => return None,
    };
    Some(plain.ok()?.to_vec())
}

fn derive(purpose: u8, mut seed: Vec<u8>, rounds: u32, length: usize) -> Vec<u8> {
    let mut derived = Vec::new();
    while derived.len() < length {
        let sha1 = |data: &[u8]| digest(&SHA1_FOR_LEGACY_USE_ONLY, data);
        let first = sha1(&[&[purpose; BLOCK], &seed[..]].concat());
        let hash = (1..rounds).fold(first, |hash, _| sha1(hash.as_ref()));
        derived.extend(hash.as_ref());
        // Each block is a number, to which the hash and 1 are added.
        let addend = fill_blocks(hash.as_ref());
        for block in seed.chunks_mut(BLOCK) {
            let mut carry = true;
            for (byte, added) in block.iter_mut().zip(&addend).rev() {
                (*byte, carry) = byte.carrying_add(*added, carry);
            }
        }
    }
    derived.truncate(length);
    derived
}

fn fill_blocks(bytes: &[u8]) -> Vec<u8> {
    bytes
        .iter()
        .copied()
        .cycle()
        .take(bytes.len().next_multiple_of(BLOCK))
        .collect()
}

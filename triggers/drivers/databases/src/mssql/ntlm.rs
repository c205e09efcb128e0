//! The login of a Windows account with NTLMv2 (MS-NLMP).

use hmac::{Hmac, KeyInit, Mac};
use md4::{Digest, Md4};
use md5::Md5;
use neap_connect::{Decoder, PollError, signing_time};

use super::requests::utf16;
use super::responses::SOURCE_NAME;

const NEGOTIATE: &[u8] = b"NTLMSSP\0\x01\0\0\0";
const CHALLENGE: &[u8] = b"NTLMSSP\0\x02\0\0\0";
const AUTHENTICATE: &[u8] = b"NTLMSSP\0\x03\0\0\0";

/// Unicode, request target, NTLM, always sign, extended session security, and 128 bits.
const FLAGS: [u8; 4] = 0x2008_8205_u32.to_le_bytes();
/// The part of the last message before its values.
const FIXED_BYTES: usize = 64;
/// Windows counts time from the year 1601.
const MICROSECONDS_BEFORE_1970: i64 = 11_644_473_600_000_000;

pub(super) struct Account<'a> {
    domain: &'a str,
    user: &'a str,
    password: &'a str,
}

/// Returns the first message.
pub(super) fn negotiate() -> Vec<u8> {
    let no_domain_and_workstation = [0; 16];
    [NEGOTIATE, &FLAGS, &no_domain_and_workstation].concat()
}

impl<'a> Account<'a> {
    /// Returns `None` unless the name is `DOMAIN\user`.
    pub(super) fn new(name: &'a str, password: &'a str) -> Option<Self> {
        let (domain, user) = name.split_once('\\')?;
        Some(Self {
            domain,
            user,
            password,
        })
    }

    /// Returns the answer to the challenge of the server.
    pub(super) fn authenticate(&self, challenge: &[u8]) -> Result<Vec<u8>, PollError> {
        let (nonce, target) = parse_challenge(challenge)?;
        let response = self
            .response(nonce, target)
            .ok_or_else(|| PollError::login(SOURCE_NAME, "the system has no random numbers"))?;
        let (no_older_response, workstation, no_session_key) =
            (vec![0; 24], utf16("neap"), Vec::new());
        let (mut message, mut values) = (AUTHENTICATE.to_vec(), Vec::new());
        for value in [
            no_older_response,
            response,
            utf16(self.domain),
            utf16(self.user),
            workstation,
            no_session_key,
        ] {
            message.extend((value.len() as u16).to_le_bytes().repeat(2));
            message.extend(((FIXED_BYTES + values.len()) as u32).to_le_bytes());
            values.extend(value);
        }
        Ok([&message[..], &FLAGS, &values].concat())
    }

    fn response(&self, nonce: &[u8], target: &[u8]) -> Option<Vec<u8>> {
        let (version, reserved, mut own_nonce) = ([1, 1, 0, 0], [0; 4], [0; 8]);
        aws_lc_rs::rand::fill(&mut own_nonce).ok()?;
        let ticks = (signing_time().as_microsecond() + MICROSECONDS_BEFORE_1970) * 10;
        let signed = [
            &version[..],
            &reserved,
            &ticks.to_le_bytes(),
            &own_nonce,
            &reserved,
            target,
            &reserved,
        ]
        .concat();
        let key = hmac_md5(
            &Md4::digest(utf16(self.password)),
            &utf16(&(self.user.to_uppercase() + self.domain)),
        )?;
        Some([hmac_md5(&key, &[nonce, &signed].concat())?, signed].concat())
    }
}

/// Returns the server's nonce, and its description of itself.
fn parse_challenge(message: &[u8]) -> Result<(&[u8], &[u8]), PollError> {
    let mut fields = Decoder::new(
        SOURCE_NAME,
        message.strip_prefix(CHALLENGE).unwrap_or_default(),
    );
    let (_name_and_flags, nonce, _reserved) =
        (fields.bytes(12)?, fields.bytes(8)?, fields.bytes(8)?);
    let (length, _capacity) = (u16::from_le_bytes(fields.array()?), fields.bytes(2)?);
    let mut values = Decoder::new(SOURCE_NAME, message);
    values.bytes(u32::from_le_bytes(fields.array()?))?;
    Ok((nonce, values.bytes(length)?))
}

fn hmac_md5(key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    Some(
        Hmac::<Md5>::new_from_slice(key)
            .ok()?
            .chain_update(data)
            .finalize()
            .into_bytes()
            .to_vec(),
    )
}

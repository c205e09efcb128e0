//! The file with the keys of principals, as `kadmin` and `ktpass` write it.

use std::cmp::Reverse;

use base64::prelude::{BASE64_STANDARD, Engine};
use neap_connect::{Decoder, FieldError, PollError};

use crate::cipher::Key;
use crate::error::SOURCE_NAME;
use crate::ticket::Principal;

const VERSION: [u8; 2] = [5, 2];

struct Entry {
    owner: Principal,
    version: u32,
    /// `None` for ciphers other than AES.
    key: Option<Key>,
}

/// Returns the keys of `client`, the newest ones first. Binary values of Secrets reach a trigger in Base64.
pub(crate) fn keys_of(client: &Principal, base64: &str) -> Result<Vec<Key>, FieldError> {
    let file = BASE64_STANDARD
        .decode(base64.split_whitespace().collect::<String>())
        .unwrap_or_default();
    let entries = file
        .strip_prefix(&VERSION)
        .and_then(|rest| entries(rest).ok());
    let mut entries = entries
        .ok_or_else(|| FieldError::redacted("keytab", "it must be the content of a keytab file"))?;
    entries.sort_by_key(|entry| Reverse(entry.version));
    let keys: Vec<_> = entries
        .into_iter()
        .filter(|entry| entry.owner == *client)
        .filter_map(|entry| entry.key)
        .collect();
    if keys.is_empty() {
        return Err(FieldError::redacted(
            "keytab",
            "it must have an AES key of username@realm; see klist -ke",
        ));
    }
    Ok(keys)
}

fn entries(file: &[u8]) -> Result<Vec<Entry>, PollError> {
    let (mut file, mut entries) = (Decoder::new(SOURCE_NAME, file), Vec::new());
    while let Ok(length) = file.i32() {
        let bytes = file.bytes(length.unsigned_abs())?;
        // A deleted entry has a negative length.
        if length > 0 {
            entries.push(entry(&mut Decoder::new(SOURCE_NAME, bytes))?);
        }
    }
    Ok(entries)
}

fn entry(fields: &mut Decoder<'_>) -> Result<Entry, PollError> {
    let count = fields.i16()?;
    let realm = String::from_utf8_lossy(sized(fields)?);
    let parts: Vec<_> = (0..count)
        .map(|_| sized(fields).map(String::from_utf8_lossy))
        .collect::<Result<_, _>>()?;
    let _name_type_and_time = fields.bytes(8)?;
    let short_version = fields.u8()?;
    let key_type = fields.i16()?;
    let key = Key::new(key_type.into(), sized(fields)?);
    let long_version = fields.array().map_or(0, u32::from_be_bytes);
    Ok(Entry {
        owner: Principal::new(parts, &realm),
        version: long_version.max(short_version.into()),
        key,
    })
}

fn sized<'a>(fields: &mut Decoder<'a>) -> Result<&'a [u8], PollError> {
    let length = fields.i16()?;
    fields.bytes(length)
}

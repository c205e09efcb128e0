//! Encodings that requests and their signatures need.

use aws_lc_rs::hmac;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::field_error::FieldError;

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Escapes one segment of a path, or one name or value of a query.
#[must_use]
pub fn escape(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Escapes a relative path, which `field` contains.
///
/// # Errors
/// If it could lead out of the path that it is appended to.
pub fn escape_path(field: &str, path: &str) -> Result<String, FieldError> {
    let segments = path.split('/').filter(|segment| !segment.is_empty());
    if segments
        .clone()
        .any(|segment| matches!(segment, "." | ".."))
    {
        return Err(FieldError::invalid(
            field,
            path,
            "it must not have the segments . and ..",
        ));
    }
    Ok(segments.map(escape).collect::<Vec<_>>().join("/"))
}

/// Encodes a query or a form.
pub fn form(pairs: &[(impl AsRef<str>, impl AsRef<str>)]) -> String {
    let pairs = pairs
        .iter()
        .map(|(name, value)| format!("{}={}", escape(name.as_ref()), escape(value.as_ref())));
    pairs.collect::<Vec<_>>().join("&")
}

/// Returns the HMAC-SHA256 of `message`.
#[must_use]
pub fn hmac_sha256(key: &[u8], message: &str) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    hmac::sign(&key, message.as_bytes()).as_ref().to_vec()
}

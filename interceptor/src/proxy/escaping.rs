//! Percent escapes in request targets. As through Go's reverse proxy, a pod gets a valid path, and the query as it was sent.
//!
//! `hyper_assumptions::escaping` tests what this needs of hyper.

use http::uri::PathAndQuery;
use http::{Request, Uri};

use crate::upstream::RawQuery;

pub(super) const ESCAPE_LENGTH: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Ordinary,
    /// Ends the method, the path or the target.
    Delimiter,
    InvalidInPath,
    Refused,
}

/// By byte. Each byte of each target is looked up.
static CLASSES: [Class; 256] = {
    let (mut classes, mut byte) = ([Class::Ordinary; 256], 0);
    while byte < classes.len() {
        classes[byte] = match byte as u8 {
            ..=b' ' | b'?' => Class::Delimiter,
            b'\\' | b'^' | b'{' | b'|' | b'}' => Class::InvalidInPath,
            b'"' | b'#' | b'<' | b'>' | b'`' | 0x80.. => Class::Refused,
            _ => Class::Ordinary,
        };
        byte += 1;
    }
    classes
};

/// Whether this byte neither ends a part of a request line nor ever needs an escape.
pub(super) fn is_ordinary(byte: u8) -> bool {
    CLASSES[usize::from(byte)] == Class::Ordinary
}

/// Whether hyper may refuse or drop this byte in a target, although Go accepts it.
pub(super) fn is_refused(byte: u8) -> bool {
    CLASSES[usize::from(byte)] == Class::Refused
}

fn is_invalid_in_path(byte: u8) -> bool {
    matches!(
        CLASSES[usize::from(byte)],
        Class::InvalidInPath | Class::Refused
    )
}

pub(super) fn escape(byte: u8) -> [u8; ESCAPE_LENGTH] {
    let digit = |value: u8| b"0123456789ABCDEF"[usize::from(value)];
    [b'%', digit(byte >> 4), digit(byte & 15)]
}

/// Escapes what a path must not contain, and gives an empty one its slash. Routes are matched after decoding, so the
/// route stays the same.
pub(super) fn with_valid_path(target: &PathAndQuery) -> PathAndQuery {
    if !target.as_str().starts_with('?') && !target.path().bytes().any(is_invalid_in_path) {
        return target.clone();
    }
    let mut valid = Vec::new();
    for byte in target.path().bytes() {
        if is_invalid_in_path(byte) {
            valid.extend(escape(byte));
        } else {
            valid.push(byte);
        }
    }
    if let Some(query) = target.query() {
        valid.push(b'?');
        valid.extend(query.bytes());
    }
    // It can have become too long.
    valid.try_into().unwrap_or_else(|_| target.clone())
}

/// Decodes the escapes at these offsets of the query. A result that no URI can hold becomes the request's [`RawQuery`].
pub(super) fn restore_query<B>(request: &mut Request<B>, escapes: &[usize]) {
    let Some(query) = request
        .uri()
        .query()
        .and_then(|query| decode_at(query, escapes))
    else {
        return;
    };
    match with_query(request.uri(), &query) {
        Some(uri) => *request.uri_mut() = uri,
        None => drop(request.extensions_mut().insert(RawQuery(query.into()))),
    }
}

fn decode_at(query: &str, escapes: &[usize]) -> Option<Vec<u8>> {
    let (mut decoded, mut start) = (Vec::new(), 0);
    for &offset in escapes {
        decoded.extend(query.get(start..offset)?.bytes());
        start = offset + ESCAPE_LENGTH;
        let byte = u8::from_str_radix(query.get(offset + 1..start)?, 16).ok();
        // Even a wrong offset must not put a space or a line break into a request line.
        decoded.push(byte.filter(|byte| is_refused(*byte))?);
    }
    decoded.extend(query.get(start..)?.bytes());
    Some(decoded)
}

fn with_query(uri: &Uri, query: &[u8]) -> Option<Uri> {
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(
        [uri.path().as_bytes(), b"?", query]
            .concat()
            .try_into()
            .ok()?,
    );
    Uri::from_parts(parts)
        .ok()
        .filter(|_| !query.contains(&b'#'))
}

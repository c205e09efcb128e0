//! Parsers that accept exactly what Go's libraries accept, because KEDA uses those.

use std::collections::BTreeMap;
use std::time::Duration;

pub use neap_units::parse_go_duration;

/// Parses a whole number as `encoding/json` does: without fraction, exponent, plus sign or leading zeros.
pub(crate) fn parse_integer(text: &str, low: i64, high: i64) -> Option<i64> {
    let text = text.trim_matches(JSON_SPACE);
    if !is_json_number(text) {
        return None;
    }
    text.parse()
        .ok()
        .filter(|number| (low..=high).contains(number))
}

/// Parses a number as `encoding/json` does. A number that is too large for `f64` is refused.
pub(crate) fn parse_float(text: &str) -> Option<f64> {
    let text = text.trim_matches(JSON_SPACE);
    if !is_json_number(text) {
        return None;
    }
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

const JSON_SPACE: [char; 4] = [' ', '\t', '\n', '\r'];

fn is_json_number(text: &str) -> bool {
    let mut rest = text.strip_prefix('-').unwrap_or(text).as_bytes();
    let whole = take_digits(&mut rest);
    if whole.is_empty() || (whole.len() > 1 && whole[0] == b'0') {
        return false;
    }
    if let [b'.', after @ ..] = rest {
        rest = after;
        if take_digits(&mut rest).is_empty() {
            return false;
        }
    }
    if let [b'e' | b'E', after @ ..] = rest {
        rest = match after {
            [b'+' | b'-', after @ ..] => after,
            after => after,
        };
        if take_digits(&mut rest).is_empty() {
            return false;
        }
    }
    rest.is_empty()
}

/// Removes the leading digits from `text` and returns them.
fn take_digits<'a>(text: &mut &'a [u8]) -> &'a [u8] {
    let whole = *text;
    let count = whole
        .iter()
        .take_while(|byte| byte.is_ascii_digit())
        .count();
    let (digits, rest) = whole.split_at(count);
    *text = rest;
    digits
}

/// Parses a boolean as `strconv.ParseBool` does.
#[must_use]
pub fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

/// Parses a duration as KEDA does: in Go's syntax or as a whole number of milliseconds. Negative durations and those
/// above Go's limit (292 years) are refused.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    if let Some((negative, nanos)) = parse_go_duration(text) {
        return (!negative || nanos == 0).then(|| Duration::from_nanos(nanos));
    }
    let millis: u64 = text.parse().ok()?;
    let nanos = millis
        .checked_mul(1_000_000)
        .filter(|nanos| i64::try_from(*nanos).is_ok())?;
    Some(Duration::from_nanos(nanos))
}

/// Parses a URL query as `url.ParseQuery` does. Returns `None` if it has an invalid escape or a semicolon.
#[must_use]
pub fn parse_query(text: &str) -> Option<BTreeMap<String, Vec<String>>> {
    let mut query: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for part in text.split('&').filter(|part| !part.is_empty()) {
        if part.contains(';') {
            return None;
        }
        let (key, value) = part.split_once('=').unwrap_or((part, ""));
        query
            .entry(unescape(key, true)?)
            .or_default()
            .push(unescape(value, true)?);
    }
    Some(query)
}

/// Decodes percent escapes and, with `plus`, plus signs as spaces. Returns `None` if an escape is invalid or the result
/// is not UTF-8.
#[must_use]
pub fn unescape(text: &str, plus: bool) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        match byte {
            b'%' => {
                let (high, low) = (hex(rest.next()?)?, hex(rest.next()?)?);
                bytes.push(high << 4 | low);
            }
            b'+' if plus => bytes.push(b' '),
            byte => bytes.push(byte),
        }
    }
    String::from_utf8(bytes).ok()
}

fn hex(byte: u8) -> Option<u8> {
    char::from(byte)
        .to_digit(16)
        .and_then(|digit| u8::try_from(digit).ok())
}

/// Escapes text as `url.QueryEscape` does: a space becomes a plus sign, letters, digits and `-_.~` stay.
pub fn query_escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => {
                out.push(char::from(byte))
            }
            b' ' => out.push('+'),
            byte => {
                out.push('%');
                for digit in [byte >> 4, byte & 15] {
                    out.push(char::from(b"0123456789ABCDEF"[usize::from(digit)]));
                }
            }
        }
    }
    out
}

#[cfg(test)]
#[path = "go_text_test.rs"]
mod tests;

//! The headers that say where a body ends. hyper accepts more forms of them than the next recipient may.
//!
//! `hyper_assumptions::framing` tests what this needs of hyper.

use http::header::{CONTENT_LENGTH, HeaderMap, HeaderValue, TRANSFER_ENCODING};

/// Whether a body has a transfer coding that hyper does not remove. The recipient would get it still encoded, without notice.
pub(super) fn has_unknown_coding(headers: &HeaderMap) -> bool {
    let mut codings = headers.get_all(TRANSFER_ENCODING).iter();
    codings.next().is_some_and(|first| {
        !first.as_bytes().eq_ignore_ascii_case(b"chunked") || codings.next().is_some()
    })
}

/// Whether a length is a single number without leading zeros.
pub(super) fn is_plain_length(value: &HeaderValue) -> bool {
    match value.as_bytes() {
        [b'1'..=b'9', rest @ ..] => rest.iter().all(u8::is_ascii_digit),
        other => other == b"0",
    }
}

/// Leaves one plain number of `045` or `45, 45`, and nothing of lengths that are invalid or differ.
pub(super) fn normalize_length(headers: &mut HeaderMap) {
    let values = headers.get_all(CONTENT_LENGTH);
    let mut lines = values.iter();
    if lines.next().is_none_or(is_plain_length) && lines.next().is_none() {
        return;
    }
    let elements = values
        .iter()
        .flat_map(|value| value.to_str().unwrap_or_default().split(','));
    let lengths = elements.map(|text| {
        text.trim()
            .parse::<u64>()
            .ok()
            .filter(|_| !text.contains('+'))
    });
    match lengths
        .reduce(|one, other| one.filter(|_| one == other))
        .flatten()
    {
        Some(length) => headers.insert(CONTENT_LENGTH, length.into()),
        None => headers.remove(CONTENT_LENGTH),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_most_one_plain_length_remains() {
        for (received, sent) in [
            (&["45"][..], &["45"][..]),
            (&["00"], &["0"]),
            (&["045", "45, 45"], &["45"]),
            (&["45", "46", "45"], &[]),
            (&["+45"], &[]),
            (&[""], &[]),
        ] {
            let lines = received
                .iter()
                .map(|text| (CONTENT_LENGTH, text.parse().unwrap()));
            let mut headers = lines.collect();
            normalize_length(&mut headers);
            assert_eq!(headers.values().collect::<Vec<_>>(), sent, "{received:?}");
        }
    }
}

//! Documents from a server. They stay raw, because bson decodes a whole document by recursion without a limit.

use bson::{RawBsonRef, RawDocument, RawDocumentBuf};
use neap_connect::PollError;

use super::NAME;

pub(super) fn parse(bytes: Vec<u8>) -> Result<RawDocumentBuf, PollError> {
    RawDocumentBuf::from_bytes(bytes)
        .map_err(|_| PollError::invalid(NAME, "it does not follow the protocol"))
}

/// Servers differ in the types that they use for a field.
pub(super) fn number(reply: &RawDocument, key: &str) -> Option<f64> {
    match reply.get(key).ok()?? {
        RawBsonRef::Double(number) => Some(number),
        RawBsonRef::Int32(number) => Some(number.into()),
        RawBsonRef::Int64(number) => Some(number as f64),
        RawBsonRef::Boolean(flag) => Some(flag.into()),
        _ => None,
    }
}

pub(super) fn is_true(reply: &RawDocument, key: &str) -> bool {
    number(reply, key) == Some(1.0)
}

pub(super) fn bytes<'a>(reply: &'a RawDocument, key: &str) -> Option<&'a [u8]> {
    match reply.get(key).ok()?? {
        RawBsonRef::Binary(binary) => Some(binary.bytes),
        RawBsonRef::String(text) => Some(text.as_bytes()),
        _ => None,
    }
}

/// Returns whether a list of texts has `text`.
pub(super) fn lists(reply: &RawDocument, key: &str, text: &str) -> bool {
    reply.get_array(key).is_ok_and(|list| {
        list.into_iter()
            .map_while(Result::ok)
            .any(|item| item.as_str() == Some(text))
    })
}

//! The types of Kafka's protocol, in the versions without tagged fields.

use neap_connect::{Decoder, PollError};

/// Name of the event source in errors.
pub(crate) const SOURCE_NAME: &str = "kafka";

/// Maximum length in bytes of the name of a topic, group or host.
pub(crate) const MAX_NAME: usize = 255;

/// A request, without its length.
pub(crate) struct Request {
    pub(crate) version: i16,
    pub(crate) bytes: Vec<u8>,
}

impl Request {
    /// Writes the header. All requests have the same correlation ID, because a connection has only one under way.
    pub(crate) fn new(api_key: i16, version: i16) -> Self {
        let bytes = [api_key.to_be_bytes(), version.to_be_bytes()].concat();
        Self { version, bytes }.i32(0).name("neap")
    }

    pub(crate) fn raw(mut self, bytes: &[u8]) -> Self {
        self.bytes.extend_from_slice(bytes);
        self
    }

    /// Writes a field that was added in `version`.
    pub(crate) fn since(self, version: i16, bytes: &[u8]) -> Self {
        if self.version >= version {
            self.raw(bytes)
        } else {
            self
        }
    }

    pub(crate) fn i32(self, number: i32) -> Self {
        self.raw(&number.to_be_bytes())
    }

    /// Writes a text of at most [`MAX_NAME`] bytes.
    pub(crate) fn name(self, name: &str) -> Self {
        self.raw(&(name.len() as i16).to_be_bytes())
            .raw(name.as_bytes())
    }

    pub(crate) fn bytes(self, bytes: &[u8]) -> Self {
        self.i32(bytes.len() as i32).raw(bytes)
    }

    pub(crate) fn array<T>(self, items: &[T], write: impl FnMut(Self, &T) -> Self) -> Self {
        items.iter().fold(self.i32(items.len() as i32), write)
    }
}

pub(crate) fn name<'a>(fields: &mut Decoder<'a>) -> Result<&'a str, PollError> {
    let name = std::str::from_utf8(text(fields)?).ok();
    name.filter(|name| name.len() <= MAX_NAME)
        .ok_or_else(|| fields.malformed())
}

/// Reads a text. Null is empty.
pub(crate) fn text<'a>(fields: &mut Decoder<'a>) -> Result<&'a [u8], PollError> {
    let length = fields.i16()?;
    fields.bytes(length.max(0))
}

pub(crate) const UNKNOWN_TOPIC: i16 = 3;
pub(crate) const UNSUPPORTED_VERSION: i16 = 35;

/// Reads an error code, and fails unless it is 0.
pub(crate) fn no_error(fields: &mut Decoder<'_>) -> Result<(), PollError> {
    check_code(fields.i16()?)
}

pub(crate) fn check_code(code: i16) -> Result<(), PollError> {
    let login = |name| Err(PollError::login(SOURCE_NAME, name));
    let refused = |name: &str| Err(PollError::refused(SOURCE_NAME, name));
    match code {
        0 => Ok(()),
        UNKNOWN_TOPIC => refused("UNKNOWN_TOPIC_OR_PARTITION"),
        5 => refused("LEADER_NOT_AVAILABLE"),
        6 => refused("NOT_LEADER_OR_FOLLOWER"),
        14 => refused("COORDINATOR_LOAD_IN_PROGRESS"),
        15 => refused("COORDINATOR_NOT_AVAILABLE"),
        16 => refused("NOT_COORDINATOR"),
        17 => refused("INVALID_TOPIC_EXCEPTION"),
        29 => login("TOPIC_AUTHORIZATION_FAILED"),
        30 => login("GROUP_AUTHORIZATION_FAILED"),
        33 => login("UNSUPPORTED_SASL_MECHANISM"),
        34 => login("ILLEGAL_SASL_STATE"),
        UNSUPPORTED_VERSION => refused("UNSUPPORTED_VERSION"),
        58 => login("SASL_AUTHENTICATION_FAILED"),
        code => refused(&format!("error code {code}")),
    }
}

//! Reads the fields of binary messages.

use crate::poll_error::PollError;

/// The unread part of a message. Numbers are big-endian. Every method fails if the message ends too early.
pub struct Decoder<'a> {
    source_name: &'static str,
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    /// Starts at the beginning of a message from the server `source_name`.
    #[must_use]
    pub fn new(source_name: &'static str, message: &'a [u8]) -> Self {
        Self {
            source_name,
            rest: message,
        }
    }

    /// Reads `length` bytes, a number that the server may have chosen.
    pub fn bytes(&mut self, length: impl TryInto<usize>) -> Result<&'a [u8], PollError> {
        let length = length.try_into().map_err(|_| self.malformed())?;
        self.rest
            .split_off(..length)
            .ok_or_else(|| self.malformed())
    }

    /// Reads bytes that follow their 32-bit length.
    pub fn sized_bytes(&mut self) -> Result<&'a [u8], PollError> {
        let length = self.i32()?;
        self.bytes(length)
    }

    /// Reads a byte.
    pub fn u8(&mut self) -> Result<u8, PollError> {
        self.array().map(u8::from_be_bytes)
    }

    /// Reads a 16-bit number.
    pub fn i16(&mut self) -> Result<i16, PollError> {
        self.array().map(i16::from_be_bytes)
    }

    /// Reads a 32-bit number.
    pub fn i32(&mut self) -> Result<i32, PollError> {
        self.array().map(i32::from_be_bytes)
    }

    /// Reads a 64-bit number.
    pub fn i64(&mut self) -> Result<i64, PollError> {
        self.array().map(i64::from_be_bytes)
    }

    /// Returns what has not been read.
    #[must_use]
    pub fn into_rest(self) -> &'a [u8] {
        self.rest
    }

    /// Creates the error for a message that breaks the protocol.
    #[must_use]
    pub fn malformed(&self) -> PollError {
        PollError::invalid(self.source_name, "it does not follow the protocol")
    }

    /// Returns whether the whole message was read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads `N` bytes, such as those of a little-endian number.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], PollError> {
        self.bytes(N)?.try_into().map_err(|_| self.malformed())
    }
}

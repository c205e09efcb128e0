//! Finds the bytes of HTTP/1 request targets that hyper would refuse.
//!
//! Only hyper decides where a message ends. The scanner cuts the input wherever one could end, and then lets a single byte
//! pass. hyper reads ahead only into an empty buffer. So when it turns to the next head, it holds at most the first letter of
//! the method, and the target is still to come. If hyper ever behaves otherwise, the scanner stops and changes nothing more.
//!
//! `hyper_assumptions::scanner` tests what this needs of hyper.

use super::escaping::{ESCAPE_LENGTH, is_ordinary, is_refused};
use super::settings::MAX_HEADER_BYTES;

/// Maximum number of cuts in one chunked body. Each costs two small frames.
pub(super) const MAX_CUTS: usize = 1_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Position {
    /// Includes empty lines before the method.
    #[default]
    Method,
    Path,
    /// With the length that hyper has received of it.
    Query(usize),
    Headers,
    EndOfHead,
    /// With the number of bytes that hyper still expects.
    Body(u64),
    Chunks,
    /// After an empty line, which may be data or the end of the body.
    PossibleEnd,
    /// One byte after that.
    AfterPossibleEnd,
    /// In a body with too many empty lines. Its end is unknown, so the response closes the connection.
    UncutChunks,
    /// One byte after a body of known length.
    AfterEnd,
    /// The connection has another protocol.
    Stopped,
}

/// Follows the input of one connection.
#[derive(Debug, Default)]
pub(super) struct Scanner {
    position: Position,
    /// The last four bytes of headers or chunks. An empty line can span two reads.
    recent: u32,
    /// Number of bytes that hyper has received of the current head.
    head_length: usize,
    /// Number of cuts in the current body.
    cuts: usize,
    /// Offsets of the escapes that were added to the query. hyper's limit for a head bounds their number.
    escapes: Vec<usize>,
}

impl Scanner {
    /// Returns how many of `bytes`, which is not empty, hyper gets with its next read. 0 means that it gets the escape of the
    /// first byte.
    pub(super) fn advance(&mut self, bytes: &[u8]) -> usize {
        match self.position {
            Position::Method | Position::Path | Position::Query(_) | Position::Headers => {
                // hyper checks its limit only while a head is incomplete, so one large read could pass it.
                let room = (MAX_HEADER_BYTES as usize).saturating_sub(self.head_length);
                let within_limit = bytes.get(..room).filter(|_| room > 0);
                let length = self.advance_in_head(within_limit.unwrap_or(bytes));
                self.head_length += if length == 0 { ESCAPE_LENGTH } else { length };
                length
            }
            Position::Body(0) => {
                self.position = Position::AfterEnd;
                1
            }
            Position::Body(expected) => {
                let length = expected.min(bytes.len() as u64);
                self.position = Position::Body(expected - length);
                length as usize
            }
            Position::AfterPossibleEnd if self.cuts >= MAX_CUTS => {
                self.position = Position::UncutChunks;
                bytes.len()
            }
            Position::UncutChunks => bytes.len(),
            Position::Chunks | Position::AfterPossibleEnd => {
                self.position = Position::Chunks;
                self.advance_to(bytes, Position::PossibleEnd, |last| last == *b"\r\n\r\n")
            }
            Position::PossibleEnd => {
                self.cuts += 1;
                self.position = Position::AfterPossibleEnd;
                self.recent = self.recent_after(&bytes[..1]);
                1
            }
            Position::EndOfHead | Position::AfterEnd | Position::Stopped => {
                self.stop();
                bytes.len()
            }
        }
    }

    fn advance_in_head(&mut self, bytes: &[u8]) -> usize {
        let mut index = 0;
        while self.position != Position::Headers {
            let rest = bytes[index..].iter();
            let ordinary = rest.take_while(|byte| is_ordinary(**byte)).count();
            if let Position::Query(length) = &mut self.position {
                *length += ordinary;
            }
            index += ordinary;
            let Some(&byte) = bytes.get(index) else {
                return index;
            };
            self.position = match (self.position, byte) {
                (Position::Method, b' ') => Position::Path,
                (Position::Method, _) => Position::Method,
                (_, ..=b' ') => Position::Headers,
                (position, _) if is_refused(byte) => {
                    if let (Position::Query(length), 0) = (position, index) {
                        self.escapes.push(length);
                        self.position = Position::Query(length + ESCAPE_LENGTH);
                    }
                    return index;
                }
                (Position::Query(length), _) => Position::Query(length + 1),
                (_, b'?') => Position::Query(0),
                (position, _) => position,
            };
            index += 1;
        }
        let is_end = |last: [u8; 4]| last.ends_with(b"\n\r\n") || last.ends_with(b"\n\n");
        index + self.advance_to(&bytes[index..], Position::EndOfHead, is_end)
    }

    /// Stops after the first line whose last four bytes satisfy `is_end`, and then goes to the position `end`.
    fn advance_to(
        &mut self,
        bytes: &[u8],
        end: Position,
        is_end: impl Fn([u8; 4]) -> bool,
    ) -> usize {
        let found = memchr::memchr_iter(b'\n', bytes)
            .find(|&index| is_end(self.recent_after(&bytes[..=index]).to_be_bytes()));
        if found.is_some() {
            self.position = end;
        }
        let length = found.map_or(bytes.len(), |index| index + 1);
        self.recent = self.recent_after(&bytes[..length]);
        length
    }

    fn recent_after(&self, bytes: &[u8]) -> u32 {
        let shift_in = |recent: u32, &byte| recent << 8 | u32::from(byte);
        match bytes.last_chunk() {
            Some(last) => u32::from_be_bytes(*last),
            None => bytes.iter().fold(self.recent, shift_in),
        }
    }

    /// Records that hyper has parsed a head, and the length that it expects of the body. Returns the offsets of the escapes
    /// that were added to the query.
    pub(super) fn begin_body(&mut self, length: Option<u64>) -> Vec<usize> {
        self.position = match self.position {
            Position::EndOfHead => length.map_or(Position::Chunks, Position::Body),
            _ => Position::Stopped,
        };
        self.cuts = 0;
        std::mem::take(&mut self.escapes)
    }

    /// Records that hyper turns to the next request.
    pub(super) fn begin_head(&mut self) {
        self.head_length = 0;
        self.position = if self.is_at_end() {
            Position::Method
        } else {
            Position::Stopped
        };
    }

    pub(super) fn stop(&mut self) {
        self.position = Position::Stopped;
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.position == Position::Stopped
    }

    /// Whether the current request is certainly incomplete, or its head was refused.
    pub(super) fn is_mid_request(&self) -> bool {
        !self.is_at_end() && self.may_have_unread_input()
    }

    pub(super) fn may_have_unread_input(&self) -> bool {
        !matches!(
            self.position,
            Position::Method | Position::Body(0) | Position::Stopped
        )
    }

    fn is_at_end(&self) -> bool {
        matches!(
            self.position,
            Position::Body(0)
                | Position::AfterEnd
                | Position::PossibleEnd
                | Position::AfterPossibleEnd
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_of_empty_lines_takes_a_bounded_number_of_reads() {
        let mut scanner = Scanner::default();
        scanner.advance(b"PUT / HTTP/1.1\r\n\r\n");
        scanner.begin_body(None);
        let body = b"\r\n".repeat(100 * MAX_CUTS);
        let read = (0..=2 * MAX_CUTS).fold(0, |read, _| read + scanner.advance(&body[read..]));
        assert_eq!(read, body.len());
        assert!(scanner.is_mid_request());
        scanner.begin_head();
        assert!(scanner.is_stopped());
    }
}

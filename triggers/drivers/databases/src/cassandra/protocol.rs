//! The part of Cassandra's native protocol, versions 3 and 4, that the trigger needs.
//!
//! It is ours because the scylla driver opens its own sockets, and its codec alone would add several crates for one query.

use neap_connect::{Decoder, PollError, ServerStream};

use crate::cell::{float, not_a_number, signed};

/// Name of the event source in errors.
const SOURCE_NAME: &str = "cassandra";

// Operations.
const ERROR: u8 = 0;
const STARTUP: u8 = 1;
const AUTHENTICATE: u8 = 3;
const QUERY: u8 = 7;
const AUTH_RESPONSE: u8 = 15;

// Flags.
const FROM_SERVER: u8 = 0x80;
const HAS_WARNINGS: u8 = 8;
const HAS_PAGE_SIZE: u8 = 4;
const HAS_MORE_PAGES: i32 = 2;

const ROWS: i32 = 2;

/// An aggregate reads its rows in pages of this size too.
const PAGE_SIZE: i32 = 5_000;

/// In the order of their codes.
pub(super) const CONSISTENCIES: [&str; 11] = [
    "any",
    "one",
    "two",
    "three",
    "quorum",
    "all",
    "local_quorum",
    "each_quorum",
    "serial",
    "local_serial",
    "local_one",
];

pub(crate) struct Session {
    pub(super) stream: ServerStream,
    pub(super) version: u8,
}

impl Session {
    pub(super) async fn log_in(&mut self, user: &str, password: &str) -> Result<(), PollError> {
        let (operation, _) = self
            .exchange(STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0")
            .await?;
        if operation == AUTHENTICATE {
            self.exchange(
                AUTH_RESPONSE,
                &sized(format!("\0{user}\0{password}").as_bytes()),
            )
            .await?;
        }
        Ok(())
    }

    pub(super) async fn first_value(
        &mut self,
        query: &str,
        consistency: u8,
    ) -> Result<Option<f64>, PollError> {
        let body = [
            &sized(query.as_bytes())[..],
            &[0, consistency, HAS_PAGE_SIZE],
            &PAGE_SIZE.to_be_bytes(),
        ]
        .concat();
        let (_, result) = self.exchange(QUERY, &body).await?;
        let rest = &mut Decoder::new(SOURCE_NAME, &result);
        let (ROWS, flags, 1) = (rest.i32()?, rest.i32()?, rest.i32()?) else {
            return Err(not_a_number(SOURCE_NAME));
        };
        if flags & HAS_MORE_PAGES != 0 {
            rest.sized_bytes()?;
        }
        // Keyspace, table and column.
        skip_texts(rest, 3)?;
        let decode = match rest.i16()? {
            // bigint, counter, int, varint, smallint and tinyint.
            2 | 5 | 9 | 14 | 19 | 20 => signed,
            7 | 8 => float,
            _ => return Err(not_a_number(SOURCE_NAME)),
        };
        let rows = rest.i32()?;
        if rows == 0 && flags & HAS_MORE_PAGES != 0 {
            let reason = "its first page has no row; the query must scan less";
            return Err(PollError::invalid(SOURCE_NAME, reason));
        }
        let length = if rows == 0 { 0 } else { rest.i32()?.max(0) };
        let bytes: Vec<u8> = rest.bytes(length)?.iter().rev().copied().collect();
        Ok((length > 0).then(|| decode(&bytes)))
    }

    async fn exchange(&mut self, operation: u8, body: &[u8]) -> Result<(u8, Vec<u8>), PollError> {
        let stream = &mut self.stream;
        stream.begin_response();
        stream
            .send(&[&[self.version, 0, 0, 0, operation], &sized(body)[..]].concat())
            .await?;
        let [version, flags, _, _, operation, length @ ..] = stream.read_array::<9>().await?;
        if version != FROM_SERVER | self.version {
            return Err(stream.invalid("it has another protocol or protocolVersion"));
        }
        let mut body = stream.read(u32::from_be_bytes(length) as usize).await?;
        stream.end_response();
        if flags & HAS_WARNINGS != 0 {
            let warnings = &mut Decoder::new(SOURCE_NAME, &body);
            let count = warnings.i16()?;
            let length = 2 + skip_texts(warnings, count)?;
            body.drain(..length);
        }
        if operation == ERROR {
            return Err(stream.refused(format!(
                "error {:#06x}",
                Decoder::new(SOURCE_NAME, &body).i32()?
            )));
        }
        Ok((operation, body))
    }
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

/// Returns the number of bytes that were skipped.
fn skip_texts(rest: &mut Decoder<'_>, count: i16) -> Result<usize, PollError> {
    (0..count)
        .map(|_| {
            let length = rest.i16()?;
            Ok(2 + rest.bytes(length)?.len())
        })
        .sum()
}

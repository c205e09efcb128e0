//! The part of ClickHouse's native protocol that the trigger needs.
//!
//! It is ours because ClickHouse's own crate speaks only HTTP.

use neap_connect::{PollError, ServerStream};

use super::NAME;
use crate::cell::{float, not_a_number, signed, unsigned};

/// Version 1.1 with the revision 54213. For such a client, a server leaves out logs and special encodings of columns.
const VERSION: [u8; 5] = [1, 1, 0xc5, 0xa7, 0x03];

const HELLO: u8 = 0;

// Packets of the client.
const QUERY: u8 = 1;
const NO_MORE_DATA: [u8; 12] = [2, 0, 1, 0, 2, 0xff, 0xff, 0xff, 0xff, 0, 0, 0];
const CANCEL: u8 = 3;

// Packets of the server.
const DATA: u8 = 1;
const EXCEPTION: u8 = 2;
const PROGRESS: u8 = 3;
const END: u8 = 5;
const PROFILE: u8 = 6;

pub(crate) struct Session(pub(super) ServerStream);

impl Session {
    pub(super) async fn log_in(
        &mut self,
        database: &str,
        user: &str,
        password: &str,
    ) -> Result<(), PollError> {
        self.0
            .send(
                &[
                    &[HELLO][..],
                    &texts(&["neap"]),
                    &VERSION,
                    &texts(&[database, user, password]),
                ]
                .concat(),
            )
            .await?;
        if self.packet().await? != HELLO {
            return Err(self.malformed());
        }
        let (_name, _version, _time_zone) = (
            self.text().await?,
            self.sizes::<3>().await?,
            self.text().await?,
        );
        Ok(())
    }

    pub(super) async fn first_value(&mut self, query: &str) -> Result<Option<f64>, PollError> {
        const INITIAL_QUERY: u8 = 1;
        const OVER_TCP: u8 = 1;
        const COMPLETE_AND_UNCOMPRESSED: [u8; 2] = [2, 0];
        let client = [
            &[INITIAL_QUERY][..],
            &texts(&["", "", "0.0.0.0:0"]),
            &[OVER_TCP],
            &texts(&["", "", "neap"]),
            &VERSION,
        ]
        .concat();
        let (id, quota_and_settings) = (texts(&[""]), texts(&["", ""]));
        self.0.begin_response();
        self.0
            .send(
                &[
                    &[QUERY][..],
                    &id,
                    &client,
                    &quota_and_settings,
                    &COMPLETE_AND_UNCOMPRESSED,
                    &texts(&[query]),
                    &NO_MORE_DATA,
                ]
                .concat(),
            )
            .await?;
        self.result().await
    }

    /// Ends the running query, and waits for the server to confirm it.
    pub(super) async fn cancel(mut self) {
        if self.0.send(&[CANCEL]).await.is_ok() {
            let _ = self.result().await;
        }
    }

    async fn result(&mut self) -> Result<Option<f64>, PollError> {
        let mut first_row = None;
        loop {
            match self.packet().await? {
                DATA => first_row = first_row.or(self.block().await?),
                PROGRESS => _ = self.sizes::<3>().await?,
                PROFILE => _ = self.sizes::<6>().await?,
                END => break,
                _ => return Err(self.malformed()),
            }
        }
        self.0.end_response();
        Ok(first_row.flatten())
    }

    /// Returns the first row of a block, with its value unless that is NULL.
    async fn block(&mut self) -> Result<Option<Option<f64>>, PollError> {
        let (_table, _bucket) = (self.text().await?, self.0.read(8).await?);
        let rows = match self.sizes().await? {
            [0, _] => return Ok(None),
            [1, rows] => rows,
            _ => return Err(not_a_number(NAME)),
        };
        let (_name, kind) = (self.text().await?, self.text().await?);
        // Materialized views have such columns. They are encoded like the type that follows the function.
        let kind = arguments_of("SimpleAggregateFunction", &kind)
            .and_then(|arguments| arguments.split_once(", "))
            .map_or(kind.as_str(), |(_function, kind)| kind);
        let nullable = arguments_of("Nullable", kind);
        let kind = match nullable {
            // The type of a bare NULL has one unused byte for each row.
            Some("Nothing") => "UInt8",
            inner => inner.unwrap_or(kind),
        };
        let column = NumberType::parse(kind).ok_or_else(|| not_a_number(NAME))?;
        let width = column.bytes;
        let nulls = self.0.read(nullable.map_or(0, |_| rows)).await?;
        let values = self.0.read(rows.saturating_mul(width)).await?;
        Ok(values.get(..width).map(|bytes| {
            (nulls.first() != Some(&1)).then(|| (column.decode)(bytes) / column.divisor)
        }))
    }

    async fn packet(&mut self) -> Result<u8, PollError> {
        let [kind] = self.0.read_array().await?;
        if kind != EXCEPTION {
            return Ok(kind);
        }
        let code = i32::from_le_bytes(self.0.read_array().await?);
        Err(self.0.refused(format!("error {code}")))
    }

    /// Reads numbers with seven bits in each byte.
    async fn sizes<const N: usize>(&mut self) -> Result<[usize; N], PollError> {
        let mut sizes = [0; N];
        for size in &mut sizes {
            for shift in (0..usize::BITS).step_by(7) {
                let [byte] = self.0.read_array().await?;
                *size |= usize::from(byte & 0x7f) << shift;
                if byte < 0x80 {
                    break;
                }
            }
        }
        Ok(sizes)
    }

    async fn text(&mut self) -> Result<String, PollError> {
        let [length] = self.sizes().await?;
        Ok(String::from_utf8_lossy(&self.0.read(length).await?).into_owned())
    }

    fn malformed(&self) -> PollError {
        self.0.invalid("it does not follow the native protocol")
    }
}

/// The encoding of a column of numbers.
struct NumberType {
    bytes: usize,
    decode: fn(&[u8]) -> f64,
    divisor: f64,
}

impl NumberType {
    /// Parses a name such as `UInt64` or `Decimal(18, 2)`.
    fn parse(name: &str) -> Option<Self> {
        if let Some(arguments) = arguments_of("Decimal", name) {
            let (digits, scale) = arguments.split_once(',')?;
            return Some(Self {
                bytes: match digits.parse::<u8>().ok()? {
                    ..=9 => 4,
                    10..=18 => 8,
                    19..=38 => 16,
                    _ => 32,
                },
                decode: signed,
                divisor: 10_f64.powi(scale.trim().parse().ok()?),
            });
        }
        let (family, bits) = name.split_at(name.trim_end_matches(char::is_numeric).len());
        Some(Self {
            bytes: bits.parse::<usize>().ok()? / 8,
            decode: match family {
                "UInt" => unsigned,
                "Int" => signed,
                "Float" => float,
                _ => return None,
            },
            divisor: 1.0,
        })
    }
}

/// Returns what is in the parentheses of a type such as `Nullable(UInt8)`.
fn arguments_of<'a>(family: &str, kind: &'a str) -> Option<&'a str> {
    kind.strip_prefix(family)?
        .strip_prefix('(')?
        .strip_suffix(')')
}

fn texts(texts: &[&str]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for text in texts {
        prost::encoding::encode_varint(text.len() as u64, &mut bytes);
        bytes.extend(text.bytes());
    }
    bytes
}

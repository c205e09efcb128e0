//! The messages of a server in TDS 7.4 and 8.0.

use neap_connect::{Decoder, PollError};

use super::requests::END;
use crate::cell::{float, not_a_number, signed, unsigned};

/// Name of the event source in errors.
pub(super) const SOURCE_NAME: &str = "mssql";

// Tokens.
const RETURN_STATUS: u8 = 0x79;
const COLUMNS: u8 = 0x81;
const ERROR: u8 = 0xaa;
const LOGGED_IN: u8 = 0xad;
const FEATURES: u8 = 0xae;
const ROW: u8 = 0xd1;
const ROW_WITH_NULLS: u8 = 0xd2;
const ENVIRONMENT: u8 = 0xe3;
const SSPI: u8 = 0xed;
const DONE: u8 = 0xfd;

// Changes of the environment.
const PACKET_SIZE: u8 = 4;
const ROUTING: u8 = 20;

/// Returns the first byte of an option in the first response.
pub(super) fn option(response: &[u8], wanted: u8) -> Option<u8> {
    let entry = response
        .chunks(5)
        .take_while(|entry| entry[0] != END)
        .find(|entry| entry[0] == wanted)?;
    let [_, high, low, ..] = *entry else {
        return None;
    };
    response
        .get(usize::from(u16::from_be_bytes([high, low])))
        .copied()
}

/// Returns whether the response ends by saying that the request was cancelled.
pub(super) fn confirms_attention(response: &[u8]) -> bool {
    matches!(response.last_chunk::<13>(), Some([DONE, status, ..]) if status & 0x20 != 0)
}

/// Returns the value in the response to a query. A response that does not end with success is no empty result.
pub(super) fn result(response: &[u8]) -> Result<Option<f64>, PollError> {
    const FAILED: u16 = 0x0102;
    let value = Outcome::of(response)?.value;
    let Some(&[DONE..=0xff, low, high, ..]) = response.last_chunk::<13>() else {
        return Err(PollError::invalid(SOURCE_NAME, "its result is incomplete"));
    };
    if u16::from_le_bytes([low, high]) & FAILED != 0 {
        return Err(PollError::refused(
            SOURCE_NAME,
            "the query ends with an error".to_owned(),
        ));
    }
    Ok(value)
}

/// What a response says up to its first row.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) is_logged_in: bool,
    pub(super) redirect: Option<(String, u16)>,
    pub(super) packet_bytes: Option<usize>,
    /// The next step of a Windows login.
    pub(super) challenge: Option<Vec<u8>>,
    value: Option<f64>,
}

fn short(rest: &mut Decoder<'_>) -> Result<u16, PollError> {
    rest.array().map(u16::from_le_bytes)
}

fn text(length: u16, rest: &mut Decoder<'_>) -> Result<String, PollError> {
    let units: Result<Vec<_>, _> = (0..length).map(|_| short(rest)).collect();
    Ok(String::from_utf16_lossy(&units?))
}

impl Outcome {
    pub(super) fn of(response: &[u8]) -> Result<Self, PollError> {
        let (mut outcome, mut column) = (Self::default(), None);
        let rest = &mut Decoder::new(SOURCE_NAME, response);
        while !rest.is_empty() {
            match rest.u8()? {
                COLUMNS if column.is_some() => break,
                COLUMNS => column = Some(Column::read(rest)?),
                token @ (ROW | ROW_WITH_NULLS) => {
                    if token == ROW || rest.u8()? & 1 == 0 {
                        outcome.value = column.ok_or_else(|| rest.malformed())?.value(rest)?;
                    }
                    break;
                }
                DONE.. => _ = rest.bytes(12)?,
                RETURN_STATUS => _ = rest.bytes(4)?,
                FEATURES => {
                    while rest.u8()? != END {
                        let length = u32::from_le_bytes(rest.array()?);
                        rest.bytes(length)?;
                    }
                }
                SSPI => {
                    let length = short(rest)?;
                    outcome.challenge = Some(rest.bytes(length)?.to_vec());
                }
                token => {
                    let length = short(rest)?;
                    outcome.note(token, &mut Decoder::new(SOURCE_NAME, rest.bytes(length)?))?;
                }
            }
        }
        Ok(outcome)
    }

    fn note(&mut self, token: u8, data: &mut Decoder<'_>) -> Result<(), PollError> {
        match token {
            ERROR => {
                return Err(PollError::refused(
                    SOURCE_NAME,
                    format!("error {}", u32::from_le_bytes(data.array()?)),
                ));
            }
            LOGGED_IN => self.is_logged_in = true,
            ENVIRONMENT => match data.u8()? {
                PACKET_SIZE => match text(data.u8()?.into(), data)?.parse() {
                    Ok(bytes @ 512..=32_767) => self.packet_bytes = Some(bytes),
                    _ => return Err(data.malformed()),
                },
                ROUTING => {
                    let (_length_and_protocol, port) = (data.bytes(3)?, short(data)?);
                    self.redirect = Some((text(short(data)?, data)?, port));
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }
}

enum Number {
    Whole,
    Float,
    Money,
    Decimal { scale: u8 },
}

struct Column {
    number: Number,
    /// `None` if each value has its own.
    length: Option<u8>,
}

impl Column {
    fn read(rest: &mut Decoder<'_>) -> Result<Self, PollError> {
        if short(rest)? != 1 {
            return Err(not_a_number(SOURCE_NAME));
        }
        let _user_type_and_flags = rest.bytes(6)?;
        let (number, length) = match rest.u8()? {
            0x30 | 0x32 => (Number::Whole, Some(1)),
            0x34 => (Number::Whole, Some(2)),
            0x38 => (Number::Whole, Some(4)),
            0x7f => (Number::Whole, Some(8)),
            0x3b => (Number::Float, Some(4)),
            0x3e => (Number::Float, Some(8)),
            0x7a => (Number::Money, Some(4)),
            0x3c => (Number::Money, Some(8)),
            0x6e => rest.u8().map(|_max_length| (Number::Money, None))?,
            0x26 | 0x68 => rest.u8().map(|_max_length| (Number::Whole, None))?,
            0x6d => rest.u8().map(|_max_length| (Number::Float, None))?,
            0x6a | 0x6c => rest
                .array()
                .map(|[_max_length, _precision, scale]| (Number::Decimal { scale }, None))?,
            _ => return Err(not_a_number(SOURCE_NAME)),
        };
        let name_length = rest.u8()?;
        rest.bytes(2 * usize::from(name_length))?;
        Ok(Self { number, length })
    }

    fn value(&self, rest: &mut Decoder<'_>) -> Result<Option<f64>, PollError> {
        let length = self.length.map_or_else(|| rest.u8(), Ok)?;
        Ok(Some(match (&self.number, rest.bytes(length)?) {
            (_, []) => return Ok(None),
            (Number::Whole, [tiny]) => f64::from(*tiny),
            (Number::Whole, bytes) => signed(bytes),
            // Ten-thousandths, with the higher four bytes first.
            (Number::Money, bytes) => signed(&bytes.rchunks(4).collect::<Vec<_>>().concat()) / 1e4,
            (Number::Float, bytes) => float(bytes),
            (Number::Decimal { scale }, [sign, digits @ ..]) => {
                let size = unsigned(digits) / 10_f64.powi((*scale).into());
                if *sign == 0 { -size } else { size }
            }
        }))
    }
}

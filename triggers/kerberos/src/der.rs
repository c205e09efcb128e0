//! The part of DER that Kerberos uses. A value is decoded one level at a time, so no input causes recursion.
//!
//! Values are split here, because yasna's `read_der` and `read_tagged_der` overflow on a length near 2^64.

use jiff::Timestamp;
use neap_connect::{Decoder, PollError};
use yasna::tags::{TAG_BITSTRING, TAG_GENERALIZEDTIME, TAG_GENERALSTRING, TAG_OCTETSTRING};
use yasna::{Tag, construct_der};

use crate::error::{SOURCE_NAME, malformed};

const TIME_FORMAT: &str = "%Y%m%d%H%M%SZ";

// The first byte of a value has its class and its number. Kerberos has no number that needs a second byte.
const NUMBER: u8 = 0x1f;
const SEQUENCE: u8 = 0x30;
const FIELD: u8 = 0xa0;

/// An encoded value. Reading it fails if it has another type.
#[derive(Clone)]
pub(crate) struct Der(pub(super) Vec<u8>);

impl Der {
    pub(crate) fn integer(value: impl Into<i64>) -> Self {
        Self(yasna::encode_der(&value.into()))
    }

    pub(crate) fn bytes(bytes: &[u8]) -> Self {
        Self::primitive(TAG_OCTETSTRING, bytes)
    }

    pub(crate) fn text(text: &str) -> Self {
        Self::primitive(TAG_GENERALSTRING, text.as_bytes())
    }

    pub(crate) fn time(time: Timestamp) -> Self {
        Self::primitive(
            TAG_GENERALIZEDTIME,
            time.strftime(TIME_FORMAT).to_string().as_bytes(),
        )
    }

    pub(crate) fn flags(flags: u32) -> Self {
        let unused_bits = [0];
        Self::primitive(
            TAG_BITSTRING,
            &[&unused_bits[..], &flags.to_be_bytes()].concat(),
        )
    }

    pub(crate) fn list(items: impl IntoIterator<Item = Self>) -> Self {
        Self(construct_der(|der| {
            der.write_sequence(|list| {
                items
                    .into_iter()
                    .for_each(|item| list.next().write_der(&item.0))
            })
        }))
    }

    /// A sequence of numbered fields.
    pub(crate) fn record(fields: impl IntoIterator<Item = (u64, Self)>) -> Self {
        Self::list(
            fields
                .into_iter()
                .map(|(number, value)| value.tagged(Tag::context(number))),
        )
    }

    /// Wraps the value as a message of this type.
    pub(crate) fn into_message(self, kind: u8) -> Self {
        self.tagged(Tag::application(kind.into()))
    }

    /// Returns the type and the content of a message.
    pub(crate) fn open_message(&self) -> Result<(u64, Self), PollError> {
        Ok((u64::from(self.decode()?.0 & NUMBER), self.content()?))
    }

    pub(crate) fn items(&self) -> Result<Vec<Self>, PollError> {
        let (SEQUENCE, mut rest) = self.decode()? else {
            return Err(malformed());
        };
        let mut items = Vec::new();
        while !rest.is_empty() {
            let (_, _, after) = split(rest)?;
            items.push(Self(rest[..rest.len() - after.len()].to_vec()));
            rest = after;
        }
        Ok(items)
    }

    pub(crate) fn field(&self, number: u8) -> Result<Self, PollError> {
        let is_wanted = |item: &Self| item.0.starts_with(&[FIELD | number]);
        self.items()?
            .into_iter()
            .find(is_wanted)
            .ok_or_else(malformed)?
            .content()
    }

    /// Returns the value that is encoded in the bytes of this one.
    pub(crate) fn content(&self) -> Result<Self, PollError> {
        self.to_bytes().map(Self)
    }

    pub(crate) fn to_bytes(&self) -> Result<Vec<u8>, PollError> {
        Ok(self.decode()?.1.to_vec())
    }

    pub(crate) fn to_integer(&self) -> Result<i64, PollError> {
        yasna::decode_der(&self.0).map_err(|_| malformed())
    }

    pub(crate) fn to_text(&self) -> Result<String, PollError> {
        String::from_utf8(self.to_bytes()?).map_err(|_| malformed())
    }

    pub(crate) fn to_time(&self) -> Result<Timestamp, PollError> {
        let time = jiff::civil::DateTime::strptime(TIME_FORMAT, self.to_bytes()?);
        time.and_then(|time| jiff::tz::Offset::UTC.to_timestamp(time))
            .map_err(|_| malformed())
    }

    fn primitive(tag: Tag, bytes: &[u8]) -> Self {
        Self(construct_der(|der| {
            der.write_tagged_implicit(tag, |der| der.write_bytes(bytes))
        }))
    }

    fn tagged(self, tag: Tag) -> Self {
        Self(construct_der(|der| {
            der.write_tagged(tag, |der| der.write_der(&self.0))
        }))
    }

    /// Returns the tag and the content.
    fn decode(&self) -> Result<(u8, &[u8]), PollError> {
        match split(&self.0)? {
            (tag, content, []) => Ok((tag, content)),
            _ => Err(malformed()),
        }
    }
}

/// Returns the tag and the content of the first value, and what follows it.
fn split(bytes: &[u8]) -> Result<(u8, &[u8], &[u8]), PollError> {
    let mut fields = Decoder::new(SOURCE_NAME, bytes);
    let tag = fields.u8()?;
    let length = match fields.u8()? {
        short @ ..=0x7f => u32::from(short),
        long @ 0x81..=0x84 => {
            let digits = fields.bytes(long - 0x80)?.iter();
            digits.fold(0, |length, digit| length << 8 | u32::from(*digit))
        }
        _ => return Err(malformed()),
    };
    Ok((tag, fields.bytes(length)?, fields.into_rest()))
}

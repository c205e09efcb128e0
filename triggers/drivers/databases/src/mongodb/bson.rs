//! BSON. It is written from Extended JSON, and read without recursion.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use neap_connect::json::number;
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::cell;

const DOUBLE: u8 = 1;
const TEXT: u8 = 2;
const DOCUMENT: u8 = 3;
const LIST: u8 = 4;
const BINARY: u8 = 5;
const OBJECT_ID: u8 = 7;
const BOOLEAN: u8 = 8;
const DATE: u8 = 9;
const NULL: u8 = 10;
const REGEX: u8 = 11;
const INT32: u8 = 16;
const TIMESTAMP: u8 = 17;
const INT64: u8 = 18;

const UUID_SUBTYPE: u8 = 4;
const MAX_DEPTH: usize = 32;

/// An encoded value.
#[derive(Clone)]
pub(super) struct Bson {
    kind: u8,
    pub(super) bytes: Vec<u8>,
}

impl Bson {
    fn new(kind: u8, parts: &[&[u8]]) -> Self {
        Self {
            kind,
            bytes: parts.concat(),
        }
    }

    pub(super) fn boolean(flag: bool) -> Self {
        Self::new(BOOLEAN, &[&[flag.into()]])
    }

    pub(super) fn integer(number: i32) -> Self {
        Self::new(INT32, &[&number.to_le_bytes()])
    }

    pub(super) fn text(text: &str) -> Self {
        Self::new(TEXT, &[&length(text.len() + 1), text.as_bytes(), &[0]])
    }

    pub(super) fn binary(subtype: u8, bytes: &[u8]) -> Self {
        Self::new(BINARY, &[&length(bytes.len()), &[subtype], bytes])
    }

    /// The keys must not contain NUL.
    pub(super) fn document(entries: impl IntoIterator<Item = (impl ToString, Self)>) -> Self {
        let mut body = Vec::new();
        for (key, value) in entries {
            body.extend(
                [
                    &[value.kind],
                    key.to_string().as_bytes(),
                    &[0],
                    &value.bytes,
                ]
                .concat(),
            );
        }
        Self::new(DOCUMENT, &[&length(body.len() + 5), &body, &[0]])
    }

    /// Encodes a document in Extended JSON.
    pub(super) fn parse(json: &str) -> Option<Self> {
        Self::encode(serde_json::from_str(json).ok()?, MAX_DEPTH)
            .filter(|value| value.kind == DOCUMENT)
    }

    fn encode(json: &RawValue, depth: usize) -> Option<Self> {
        let json = json.get();
        let inner = |value| Self::encode(value, depth.checked_sub(1)?);
        if let Ok(Entries(entries)) = serde_json::from_str(json) {
            if let [(key, value)] = &entries[..]
                && let Some(typed) = Self::typed(key, &serde_json::from_str(value.get()).ok()?)
            {
                return Some(typed);
            }
            let entries: Option<Vec<_>> = entries
                .into_iter()
                .map(|(key, value)| (!key.contains('\0')).then_some(key).zip(inner(value)))
                .collect();
            return entries.map(Self::document);
        }
        if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json) {
            let items: Option<Vec<_>> = items.into_iter().map(inner).collect();
            return Some(Self {
                kind: LIST,
                ..Self::document(items?.into_iter().enumerate())
            });
        }
        Some(match serde_json::from_str(json).ok()? {
            Value::Null => Self::new(NULL, &[]),
            Value::Bool(flag) => Self::boolean(flag),
            Value::String(text) => Self::text(&text),
            whole if whole.is_i64() => Self::new(INT64, &[&whole.as_i64()?.to_le_bytes()]),
            other => Self::new(DOUBLE, &[&other.as_f64()?.to_le_bytes()]),
        })
    }

    /// Encodes a value such as `{"$oid": "..."}`.
    fn typed(key: &str, value: &Value) -> Option<Self> {
        let whole = |text: &Value| text.as_str()?.parse::<i64>().ok();
        let without_nul = |key| {
            value[key]
                .as_str()
                .map(str::as_bytes)
                .filter(|text| !text.contains(&0))
        };
        Some(match key {
            "$numberInt" | "$numberLong" => Self::new(INT64, &[&whole(value)?.to_le_bytes()]),
            "$numberDouble" | "$numberDecimal" => {
                Self::new(DOUBLE, &[&number(value)?.to_le_bytes()])
            }
            "$oid" => Self::new(
                OBJECT_ID,
                &[&hex::decode(value.as_str()?)
                    .ok()
                    .filter(|id| id.len() == 12)?],
            ),
            "$date" => {
                let written = || Some(value.as_str()?.parse::<Timestamp>().ok()?.as_millisecond());
                Self::new(
                    DATE,
                    &[&whole(&value["$numberLong"]).or_else(written)?.to_le_bytes()],
                )
            }
            "$regularExpression" => Self::new(
                REGEX,
                &[without_nul("pattern")?, &[0], without_nul("options")?, &[0]],
            ),
            "$timestamp" => {
                let part = |key| {
                    u32::try_from(value[key].as_u64()?)
                        .ok()
                        .map(u32::to_le_bytes)
                };
                Self::new(TIMESTAMP, &[&part("i")?, &part("t")?])
            }
            "$uuid" => Self::binary(
                UUID_SUBTYPE,
                &hex::decode(value.as_str()?.replace('-', "")).ok()?,
            ),
            "$binary" => Self::binary(
                u8::from_str_radix(value["subType"].as_str()?, 16).ok()?,
                &BASE64_STANDARD.decode(value["base64"].as_str()?).ok()?,
            ),
            _ => return None,
        })
    }
}

fn length(bytes: usize) -> [u8; 4] {
    (bytes as u32).to_le_bytes()
}

/// The entries of a JSON object in their order, which matters when MongoDB compares documents.
struct Entries<'a>(Vec<(String, &'a RawValue)>);

impl<'a> Deserialize<'a> for Entries<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'a> Visitor<'a> for Entries<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some(entry) = map.next_entry()? {
            self.0.push(entry);
        }
        Ok(self)
    }
}

/// A document from a server. Only its top level is read.
pub(super) struct Reply(pub(super) Vec<u8>);

impl Reply {
    fn get(&self, key: &str) -> Option<(u8, &[u8])> {
        let mut rest = self.0.get(4..)?;
        loop {
            let kind = *rest.split_off_first()?;
            let name = rest.split_off(..rest.iter().position(|byte| *byte == 0)?)?;
            rest.split_off_first()?;
            let declared = rest
                .first_chunk()
                .map(|bytes| u32::from_le_bytes(*bytes) as usize);
            let size = match kind {
                NULL => 0,
                BOOLEAN => 1,
                INT32 => 4,
                DOUBLE | DATE | TIMESTAMP | INT64 => 8,
                OBJECT_ID => 12,
                DOCUMENT | LIST => declared?,
                TEXT => declared?.checked_add(4)?,
                BINARY => declared?.checked_add(5)?,
                _ => return None,
            };
            let value = rest.split_off(..size)?;
            if name == key.as_bytes() {
                return Some((kind, value));
            }
        }
    }

    pub(super) fn number(&self, key: &str) -> Option<f64> {
        match self.get(key)? {
            (DOUBLE, bytes) => Some(cell::float(bytes)),
            (BOOLEAN | INT32 | INT64, bytes) => Some(cell::signed(bytes)),
            _ => None,
        }
    }

    pub(super) fn is_true(&self, key: &str) -> bool {
        self.number(key) == Some(1.0)
    }

    pub(super) fn bytes(&self, key: &str) -> Option<&[u8]> {
        match self.get(key)? {
            (TEXT, bytes) => bytes.get(4..)?.strip_suffix(&[0]),
            (BINARY, bytes) => bytes.get(5..),
            _ => None,
        }
    }

    pub(super) fn text(&self, key: &str) -> Option<&str> {
        std::str::from_utf8(self.bytes(key)?).ok()
    }

    /// Returns whether a list of texts has `text`.
    pub(super) fn lists(&self, key: &str, text: &str) -> bool {
        let wanted = Bson::text(text).bytes;
        self.get(key)
            .is_some_and(|(_, list)| list.windows(wanted.len()).any(|part| part == wanted))
    }
}

//! Filters in Extended JSON. bson reads their values. Its reading of whole documents would sort the keys.

use std::fmt;

use bson::raw::CString;
use bson::{Bson, RawArrayBuf, RawBson, RawDocumentBuf};
use jiff::Timestamp;
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use serde_json::{Value, json};

const MAX_DEPTH: usize = 32;

/// The keys of objects that stand for one value, such as `{"$oid": "..."}`. None of these holds a document.
const TYPES: [&str; 14] = [
    "$binary",
    "$date",
    "$maxKey",
    "$minKey",
    "$numberDecimal",
    "$numberDouble",
    "$numberInt",
    "$numberLong",
    "$oid",
    "$regularExpression",
    "$symbol",
    "$timestamp",
    "$undefined",
    "$uuid",
];

pub(super) fn parse(json: &str) -> Option<RawDocumentBuf> {
    match encode(serde_json::from_str(json).ok()?, MAX_DEPTH)? {
        RawBson::Document(filter) => Some(filter),
        _ => None,
    }
}

fn encode(json: &RawValue, depth: usize) -> Option<RawBson> {
    let json = json.get();
    let inner = |value| encode(value, depth.checked_sub(1)?);
    if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json) {
        let items: Option<RawArrayBuf> = items.into_iter().map(inner).collect();
        return items.map(RawBson::Array);
    }
    let value = if json.starts_with('{') {
        let Entries(entries) = serde_json::from_str(json).ok()?;
        match &entries[..] {
            [(key, value)] if TYPES.contains(&key.as_str()) => {
                json!({key: canonical(key, serde_json::from_str(value.get()).ok()?)?})
            }
            _ => {
                let entries = entries
                    .into_iter()
                    .map(|(key, value)| CString::try_from(key).ok().zip(inner(value)));
                return entries.collect::<Option<_>>().map(RawBson::Document);
            }
        }
    } else {
        serde_json::from_str(json).ok()?
    };
    Bson::try_from(value).ok()?.try_into().ok()
}

/// Rewrites the forms that bson refuses: offsets such as `+0100`, numbers without quotes and subtypes of one digit.
fn canonical(key: &str, value: Value) -> Option<Value> {
    Some(match (key, &value) {
        ("$date", Value::String(text)) => text.parse::<Timestamp>().ok()?.as_millisecond().into(),
        ("$numberDecimal" | "$numberDouble", Value::Number(number)) => number.to_string().into(),
        ("$binary", _) => {
            let subtype = format!("{:0>2}", value["subType"].as_str()?);
            json!({"base64": value["base64"].as_str()?, "subType": subtype})
        }
        _ => value,
    })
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

//! The leases in which a change feed processor of Cosmos DB stores how far it has read.

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::http_date;

/// Headers of a request for the change feed.
pub(super) type Headers = Vec<(&'static str, String)>;

/// A document in the container of the leases.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Lease {
    /// The ID of a partition. In version 1, a range of keys: `MIN-MAX`. Other documents have none.
    #[serde(default)]
    pub(super) lease_token: String,
    continuation_token: Option<String>,
}

/// A physical partition of the data.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Partition {
    id: String,
    min_inclusive: String,
    max_exclusive: String,
}

/// Where the processor will continue.
pub(super) enum Position {
    /// After a checkpoint, which is an ETag.
    After(String),
    Beginning,
    Now,
    Since(Timestamp),
}

impl Lease {
    pub(super) fn range(&self) -> Option<(&str, &str)> {
        self.lease_token.split_once('-')
    }

    /// Returns the headers that select its changes, or `None` if its partition was split.
    pub(super) fn locate(&self, partitions: &[Partition]) -> Option<Headers> {
        const PARTITION: &str = "x-ms-documentdb-partitionkeyrangeid";
        let Some((min, max)) = self.range() else {
            return Some(vec![(PARTITION, self.lease_token.clone())]);
        };
        let partition = partitions.iter().find(|partition| {
            *partition.min_inclusive <= *min && *max <= *partition.max_exclusive
        })?;
        let mut headers = vec![(PARTITION, partition.id.clone())];
        if partition.min_inclusive != min || partition.max_exclusive != max {
            headers.extend([
                (
                    "x-ms-read-key-type",
                    "EffectivePartitionKeyRange".to_owned(),
                ),
                ("x-ms-start-epk", min.to_owned()),
                ("x-ms-end-epk", max.to_owned()),
            ]);
        }
        Some(headers)
    }

    /// Returns `None` if the continuation has an unknown form.
    pub(super) fn position(&self) -> Option<Position> {
        match self.continuation_token.as_deref().unwrap_or_default() {
            "" => Some(Position::Beginning),
            etag if etag.starts_with('"') || self.range().is_none() => {
                Some(Position::After(etag.to_owned()))
            }
            state => Position::of_java_sdk(state),
        }
    }
}

impl Position {
    /// `state` is JSON in either alphabet of Base64.
    fn of_java_sdk(state: &str) -> Option<Self> {
        let state = state
            .trim_end_matches('=')
            .replace('-', "+")
            .replace('_', "/");
        let state: Value =
            serde_json::from_slice(&BASE64_STANDARD_NO_PAD.decode(state).ok()?).ok()?;
        let start = &state["StartFrom"];
        if let Some(etag) = state["Continuation"]["Continuation"][0]["token"]
            .as_str()
            .or(start["Etag"].as_str())
        {
            return Some(Self::After(etag.to_owned()));
        }
        match start["Type"].as_str()? {
            "BEGINNING" | "LEGACY_CHECKPOINT" => Some(Self::Beginning),
            "NOW" => Some(Self::Now),
            _ => Timestamp::from_millisecond(start["PointInTimeMs"].as_i64()?.max(0))
                .ok()
                .map(Self::Since),
        }
    }

    pub(super) fn header(&self) -> Option<(&'static str, String)> {
        match self {
            Self::After(etag) => Some(("if-none-match", etag.clone())),
            Self::Beginning => None,
            Self::Now => Some(("if-none-match", "*".to_owned())),
            Self::Since(time) => Some(("if-modified-since", http_date(*time))),
        }
    }
}

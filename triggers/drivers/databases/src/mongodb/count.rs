//! Counts as `countDocuments` does. The command `count` may answer from metadata, which can be wrong.

use bson::{RawBsonRef, RawDocumentBuf, rawdoc};
use neap_connect::{PollError, ServerStream};

use super::client::run;
use super::{NAME, reply};

/// The server stops a count that no poll waits for any more.
const MAX_MILLISECONDS: i32 = 30_000;
const MAX_BATCHES: usize = 100;

pub(super) struct Count {
    pub(super) database: String,
    pub(super) collection: String,
    pub(super) filter: RawDocumentBuf,
    pub(super) read_preference: String,
}

impl Count {
    pub(super) async fn run(&self, stream: &mut ServerStream) -> Result<f64, PollError> {
        let no_count = || PollError::invalid(NAME, "it has no count");
        if needs_count(RawBsonRef::Document(&self.filter)) {
            let command = rawdoc! {
                "count": self.collection.as_str(),
                "query": self.filter.clone(),
                "maxTimeMS": MAX_MILLISECONDS,
                "$readPreference": {"mode": self.read_preference.as_str()},
            };
            let reply = run(stream, &self.database, command).await?;
            return reply::number(&reply, "n").ok_or_else(no_count);
        }
        let mut command = rawdoc! {
            "aggregate": self.collection.as_str(),
            "pipeline": [{"$match": self.filter.clone()}, {"$group": {"_id": 1, "n": {"$sum": 1}}}],
            "cursor": {},
            "maxTimeMS": MAX_MILLISECONDS,
            "$readPreference": {"mode": self.read_preference.as_str()},
        };
        for _ in 0..MAX_BATCHES {
            let reply = run(stream, &self.database, command).await?;
            let cursor = reply.get_document("cursor").map_err(|_| no_count())?;
            let batch = cursor
                .get_array("firstBatch")
                .or_else(|_| cursor.get_array("nextBatch"));
            if let Some(group) = batch
                .and_then(|batch| batch.get(0))
                .map_err(|_| no_count())?
            {
                let count = group
                    .as_document()
                    .and_then(|group| reply::number(group, "n"));
                return count.ok_or_else(no_count);
            }
            // An empty batch means that nothing matches only if it is the last.
            match cursor.get_i64("id").map_err(|_| no_count())? {
                0 => return Ok(0.0),
                id => command = rawdoc! {"getMore": id, "collection": self.collection.as_str()},
            }
        }
        Err(no_count())
    }
}

/// Returns whether a filter has an operator that an aggregation refuses. Its depth was limited when it was parsed.
fn needs_count(filter: RawBsonRef<'_>) -> bool {
    match filter {
        RawBsonRef::Document(fields) => {
            fields
                .into_iter()
                .map_while(Result::ok)
                .any(|(key, value)| {
                    matches!(key.as_str(), "$where" | "$near" | "$nearSphere") || needs_count(value)
                })
        }
        RawBsonRef::Array(items) => items.into_iter().map_while(Result::ok).any(needs_count),
        _ => false,
    }
}

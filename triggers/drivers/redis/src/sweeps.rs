//! One command for many idle queues. Only for a single server: a cluster refuses keys of different slots.
//!
//! A script or a pipeline would save round trips, but the server would still run one command for each queue.

use std::sync::Arc;

use neap_triggers::PollError;

use crate::client::{RedisClient, Reply, unexpected};
use crate::link::Commands;

/// Maximum number of keys in a command. It bounds the time for which the server does nothing else.
const MAX_KEYS: usize = 250;

/// Finds out which of these keys are still missing. Redis deletes a key with its last element.
pub(crate) struct MissingKeys(pub(crate) Vec<Arc<String>>);

impl Commands for MissingKeys {
    type Value = Vec<bool>;

    async fn send(&self, client: &mut RedisClient) -> Result<Vec<bool>, PollError> {
        let mut are_missing = Vec::with_capacity(self.0.len());
        for keys in self.0.chunks(MAX_KEYS) {
            let existing = count_existing(client, keys).await?;
            are_missing.extend(find_missing(client, keys, existing).await?);
        }
        Ok(are_missing)
    }
}

/// `EXISTS` only says how many of its keys exist. Halving finds one among 250 with 8 commands.
async fn find_missing(
    client: &mut RedisClient,
    keys: &[Arc<String>],
    existing: usize,
) -> Result<Vec<bool>, PollError> {
    let mut are_missing = Vec::with_capacity(keys.len());
    // The parts that are left, with the first one last.
    let mut parts = vec![(keys, existing)];
    while let Some((keys, existing)) = parts.pop() {
        if existing == 0 || existing >= keys.len() {
            are_missing.extend(keys.iter().map(|_| existing == 0));
            continue;
        }
        let (first, second) = keys.split_at(keys.len() / 2);
        let in_first = count_existing(client, first).await?;
        // A key that changes during the search may be missed. The next sweep finds it.
        parts.extend([
            (second, existing.saturating_sub(in_first)),
            (first, in_first),
        ]);
    }
    Ok(are_missing)
}

async fn count_existing(
    client: &mut RedisClient,
    keys: &[Arc<String>],
) -> Result<usize, PollError> {
    let keys = keys.iter().map(|key| key.as_str());
    let words: Vec<_> = ["EXISTS"].into_iter().chain(keys).collect();
    let count = client.call_for_integer(&words).await?;
    Ok(usize::try_from(count).unwrap_or(usize::MAX))
}

/// A stream without entries after an ID.
pub(crate) struct StreamEnd {
    pub(crate) stream: String,
    pub(crate) last_id: String,
}

/// Finds out which of these streams have no new entry. `XREAD` changes neither a stream nor its groups.
pub(crate) struct QuietStreams(pub(crate) Vec<Arc<StreamEnd>>);

impl Commands for QuietStreams {
    type Value = Vec<bool>;

    async fn send(&self, client: &mut RedisClient) -> Result<Vec<bool>, PollError> {
        let mut are_quiet = Vec::with_capacity(self.0.len());
        for ends in self.0.chunks(MAX_KEYS) {
            let mut words = vec!["XREAD", "COUNT", "1", "STREAMS"];
            words.extend(ends.iter().map(|end| end.stream.as_str()));
            words.extend(ends.iter().map(|end| end.last_id.as_str()));
            let reply = client.call(&words).await;
            if let Err(PollError::TooLarge { .. }) = reply {
                // New entries can exceed the limit of a reply. That ends the connection, so the rest is left out.
                are_quiet.extend(ends.iter().map(|_| false));
                break;
            }
            let reply = reply?;
            let changed = stream_names(&reply).ok_or_else(|| unexpected(&reply))?;
            are_quiet.extend(
                ends.iter()
                    .map(|end| !changed.contains(&end.stream.as_bytes())),
            );
        }
        Ok(are_quiet)
    }
}

/// Returns the streams in a reply of `XREAD`.
fn stream_names(reply: &Reply) -> Option<Vec<&[u8]>> {
    let streams = match reply {
        Reply::Null => &[][..],
        Reply::List(streams) => streams,
        _ => return None,
    };
    let names = streams.iter().map(|stream| match stream {
        Reply::List(parts) => match parts.first()? {
            Reply::Text(name) => Some(name.as_slice()),
            _ => None,
        },
        _ => None,
    });
    names.collect()
}

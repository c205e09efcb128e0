//! Counts the entries that a group has not read, where the lag in `XINFO GROUPS` is missing or too high.

use std::sync::atomic::{AtomicU64, Ordering};

use neap_triggers::PollError;
use neap_units::QueueCounters;

use crate::client::{RedisClient, Reply, response_error, unexpected};
use crate::xinfo::{FIRST_ID, Group, StreamInfo};

/// Maximum number of entries in a reply. `XRANGE` returns them with their content.
const PAGE: u64 = 50;
/// Maximum number of entries that are read to see whether a group is near the end of its stream.
const PROBE: u64 = 10;
/// Maximum number of entries that a poll counts on each side of the group's position.
const MAX_COUNTED: u64 = 1_000;

/// The entries that were not delivered to a group.
pub(crate) struct Unread {
    pub(crate) count: u64,
    /// Whether there may be more.
    pub(crate) is_partial: bool,
    pub(crate) counters: QueueCounters,
}

impl Unread {
    /// Finds them without the lag. Workers that delete finished entries leave few delivered ones in the stream, so
    /// subtracting those from its length measures a backlog of any size.
    pub(crate) async fn find(
        client: &mut RedisClient,
        stream: &str,
        group: Group<'_>,
    ) -> Result<Self, PollError> {
        let position = group.last_delivered_id();
        let position =
            position.ok_or_else(|| response_error("XINFO GROUPS returned no ID".to_owned()))?;
        let info = StreamInfo::read(client, stream).await?;
        let unread = |(count, is_partial): (u64, bool)| Self {
            count,
            is_partial,
            counters: match info.as_ref().and_then(|info| info.entries_added) {
                Some(added) if !is_partial => {
                    group.counters(added, added.saturating_sub(count), count)
                }
                _ => QueueCounters::Depth(count),
            },
        };
        // Later entries are not in the totals of `info`.
        let end = info.as_ref().map_or("+", |info| info.last_id.as_str());
        if position == end {
            return Ok(unread((0, false)));
        }
        // If Redis knows the lag but not the entries read, the group is at the start.
        if let Some(info) = &info
            && (info.has_deletions || group.lag().is_some())
        {
            let (found, has_more) = count_range(client, stream, position, end, PROBE).await?;
            if !has_more {
                return Ok(unread((found, false)));
            }
            let delivered = count_range(client, stream, FIRST_ID, position, MAX_COUNTED).await?;
            if let (delivered, false) = delivered {
                let count = info.length.saturating_sub(delivered).max(found);
                return Ok(unread((count, false)));
            }
        }
        count_range(client, stream, position, end, MAX_COUNTED)
            .await
            .map(unread)
    }
}

/// Returns the number of entries after the ID `after` and up to the ID `end`, but at most `limit`, and whether there may
/// be more.
///
/// The page that exceeds the limit of a reply is the last that counts, because it ends the connection.
async fn count_range(
    client: &mut RedisClient,
    stream: &str,
    after: &str,
    end: &str,
    limit: u64,
) -> Result<(u64, bool), PollError> {
    client.reconnect_if_needed().await?;
    let (mut start, mut count) = (format!("({after}"), 0);
    while count < limit {
        let wanted = PAGE.min(limit - count);
        let size = wanted.to_string();
        let words = [
            "XRANGE",
            stream,
            start.as_str(),
            end,
            "COUNT",
            size.as_str(),
        ];
        let reply = match client.call(&words).await {
            Ok(reply) => reply,
            Err(error) => {
                let found = wanted.min(client.length_of_large_list(&error).ok_or(error)?);
                return Ok((count + found, found == wanted));
            }
        };
        let Reply::List(entries) = &reply else {
            return Err(unexpected(&reply));
        };
        let found = wanted.min(entries.len() as u64);
        count += found;
        if found < wanted {
            break;
        }
        let last_id = entries.last().and_then(id_of);
        start = format!("({}", last_id.ok_or_else(|| unexpected(&reply))?);
    }
    Ok((count, count == limit))
}

/// Returns whether `id` is the last ID that was added to the stream. Assumes so if `XINFO STREAM` fails.
async fn is_last(client: &mut RedisClient, stream: &str, id: &str) -> bool {
    let info = StreamInfo::read(client, stream).await.ok().flatten();
    info.is_none_or(|info| info.last_id == id)
}

fn id_of(entry: &Reply) -> Option<&str> {
    match entry {
        Reply::List(parts) => match parts.first()? {
            Reply::Text(id) => std::str::from_utf8(id).ok(),
            _ => None,
        },
        _ => None,
    }
}

/// The entries that were trimmed before the group read them. Redis 7.0 keeps them in the lag for good.
#[derive(Default)]
pub(crate) struct Trimmed(AtomicU64);

impl Trimmed {
    /// Returns `lag` without them. Their number shows whenever the group is at the end of the stream.
    pub(crate) async fn subtract_from(
        &self,
        lag: u64,
        client: &mut RedisClient,
        stream: &str,
        last_delivered_id: &str,
    ) -> Result<u64, PollError> {
        let (found, _) =
            count_range(client, stream, last_delivered_id, "+", lag.min(PROBE)).await?;
        if found < PROBE {
            // Valkey corrects the lag at the next read. So raise the stored count only once the group has read the last entry.
            if lag - found <= self.0.load(Ordering::Relaxed)
                || (found == 0 && is_last(client, stream, last_delivered_id).await)
            {
                self.0.store(lag - found, Ordering::Relaxed);
            }
            return Ok(found);
        }
        // Redis has corrected the lag, or the group is another one.
        if lag < self.0.load(Ordering::Relaxed) {
            self.0.store(0, Ordering::Relaxed);
        }
        let mut unread = lag.saturating_sub(self.0.load(Ordering::Relaxed));
        // Large entries have ended the connection otherwise.
        if client.is_reusable() {
            let length = client.call_for_integer(&["XLEN", stream]).await?;
            unread = unread.min(u64::try_from(length).unwrap_or(0));
        }
        Ok(unread.max(found))
    }
}

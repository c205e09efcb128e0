//! The replies of `XINFO GROUPS` and `XINFO STREAM`.

use neap_triggers::PollError;
use neap_units::QueueCounters;

use crate::client::{RedisClient, Reply};

/// The ID before that of any entry.
pub(crate) const FIRST_ID: &str = "0-0";
/// Two numbers of 64 bits, and a hyphen.
const MAX_ID: usize = 41;

/// A consumer group.
#[derive(Clone, Copy)]
pub(crate) struct Group<'a>(Fields<'a>);

impl<'a> Group<'a> {
    pub(crate) fn find(groups: &'a [Reply], name: &str) -> Option<Self> {
        let mut groups = groups.iter().filter_map(Fields::of);
        groups
            .find(|group| group.text("name") == Some(name))
            .map(Self)
    }

    pub(crate) fn field(self, name: &str) -> Option<&'a Reply> {
        self.0.get(name)
    }

    pub(crate) fn last_delivered_id(self) -> Option<&'a str> {
        self.0.id("last-delivered-id")
    }

    /// `None` before Redis 7, and while Redis cannot derive it: after the group was created or moved anywhere but at the
    /// start, and after its last delivered entry or a later one was deleted. That can last until it has read to the end.
    pub(crate) fn lag(self) -> Option<u64> {
        self.0.count("lag")
    }

    pub(crate) fn entries_read(self) -> Option<u64> {
        let is_new = self.last_delivered_id() == Some(FIRST_ID);
        self.0.count("entries-read").or(is_new.then_some(0))
    }

    /// Returns the totals of a group that has `read` so many of the entries that have `arrived`.
    pub(crate) fn counters(self, arrived: u64, read: u64, waiting: u64) -> QueueCounters {
        let Some(pending) = self.0.count("pending") else {
            return QueueCounters::Depth(waiting);
        };
        QueueCounters::Shared {
            arrived,
            completed: read.saturating_sub(pending),
            waiting,
            in_flight: Some(pending),
        }
    }
}

/// A stream at one moment.
pub(crate) struct StreamInfo {
    pub(crate) length: u64,
    pub(crate) last_id: String,
    /// `None` before Redis 7.
    pub(crate) entries_added: Option<u64>,
    /// Whether a single entry was ever deleted. Trimming does not count.
    pub(crate) has_deletions: bool,
}

impl StreamInfo {
    /// Returns `None` if the server refuses, or if the reply is too large. It contains the first and the last entry.
    pub(crate) async fn read(
        client: &mut RedisClient,
        stream: &str,
    ) -> Result<Option<Self>, PollError> {
        match client.call(&["XINFO", "STREAM", stream]).await {
            Err(PollError::TooLarge { .. }) => Ok(None),
            reply => Ok(Self::parse(&reply?)),
        }
    }

    fn parse(reply: &Reply) -> Option<Self> {
        let fields = Fields::of(reply)?;
        let last_deleted_id = fields.id("max-deleted-entry-id");
        Some(Self {
            length: fields.count("length")?,
            last_id: fields.id("last-generated-id")?.to_owned(),
            entries_added: fields.count("entries-added"),
            has_deletions: last_deleted_id.is_some_and(|id| id != FIRST_ID),
        })
    }
}

/// A list in which names and values alternate.
#[derive(Clone, Copy)]
struct Fields<'a>(&'a [Reply]);

impl<'a> Fields<'a> {
    fn of(reply: &'a Reply) -> Option<Self> {
        match reply {
            Reply::List(parts) => Some(Self(parts)),
            _ => None,
        }
    }

    fn get(self, name: &str) -> Option<&'a Reply> {
        let (pairs, _) = self.0.as_chunks();
        pairs.iter().find_map(|pair| match pair {
            [Reply::Text(key), value] if key == name.as_bytes() => Some(value),
            _ => None,
        })
    }

    fn id(self, name: &str) -> Option<&'a str> {
        self.text(name).filter(|id| id.len() <= MAX_ID)
    }

    fn text(self, name: &str) -> Option<&'a str> {
        match self.get(name)? {
            Reply::Text(text) => std::str::from_utf8(text).ok(),
            _ => None,
        }
    }

    fn count(self, name: &str) -> Option<u64> {
        match self.get(name)? {
            Reply::Integer(count) => u64::try_from(*count).ok(),
            _ => None,
        }
    }
}

//! The commands of one poll of a framework, within a limit on their bytes.

use std::time::Duration;

use neap_triggers::PollError;
use tokio::time::Instant;

use crate::client::{RedisClient, Reply, response_error, unexpected};

/// A poll sends no further command once it has received this many bytes.
const MAX_BYTES: usize = 1024 * 1024;

/// The list that the trigger has read.
#[derive(Clone, Copy)]
pub(super) struct List<'a> {
    pub(super) name: &'a str,
    pub(super) length: u64,
    pub(super) read_at: jiff::Timestamp,
}

/// A time in which some reads are left out.
#[derive(Default)]
pub(super) struct Pause(Option<Instant>);

impl Pause {
    pub(super) fn start(&mut self, length: Duration) {
        self.0 = Some(Instant::now() + length);
    }

    pub(super) fn is_over(&self) -> bool {
        self.0.is_none_or(|end| Instant::now() >= end)
    }
}

pub(super) struct Reader<'a> {
    client: &'a mut RedisClient,
    received: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(client: &'a mut RedisClient) -> Self {
        Self {
            client,
            received: 0,
        }
    }

    /// Whether there are bytes to spare for details.
    pub(super) fn has_room(&self) -> bool {
        self.received < MAX_BYTES / 4
    }

    /// Returns whether a command such as `EXISTS` answers with 1. A refusal counts as no.
    pub(super) async fn confirms(&mut self, words: &[&str]) -> Result<bool, PollError> {
        Ok(self.call(words).await? == Reply::Integer(1))
    }

    /// Returns a number of elements. It has at most 32 bits, so sums do not overflow.
    pub(super) async fn count(&mut self, words: &[&str]) -> Result<u64, PollError> {
        match self.call(words).await? {
            Reply::Integer(count) if u32::try_from(count).is_ok() => Ok(count.unsigned_abs()),
            reply => Err(unexpected(&reply)),
        }
    }

    /// Returns a value, which is empty if it is missing.
    pub(super) async fn text(&mut self, words: &[&str]) -> Result<String, PollError> {
        into_text(self.call(words).await?)
    }

    /// Returns at most `limit` such values, even if the server sends more than it was asked for.
    pub(super) async fn texts(
        &mut self,
        words: &[&str],
        limit: usize,
    ) -> Result<Vec<String>, PollError> {
        match self.call(words).await? {
            Reply::List(values) => values.into_iter().take(limit).map(into_text).collect(),
            reply => Err(unexpected(&reply)),
        }
    }

    pub(super) async fn call(&mut self, words: &[&str]) -> Result<Reply, PollError> {
        if self.received >= MAX_BYTES {
            return Err(too_large());
        }
        self.client.reconnect_if_needed().await?;
        let reply = Box::pin(self.client.call(words)).await;
        self.received += match &reply {
            Ok(reply) => size(reply),
            Err(PollError::TooLarge { limit, .. }) => *limit,
            Err(_) => 0,
        };
        reply
    }
}

/// Returns the error of a poll that has reached its limit of bytes.
pub(super) fn too_large() -> PollError {
    response_error("the jobs are too large to read".to_owned())
}

fn into_text(reply: Reply) -> Result<String, PollError> {
    match reply {
        Reply::Text(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
        Reply::Null => Ok(String::new()),
        reply => Err(unexpected(&reply)),
    }
}

/// Returns about the bytes in which a reply was sent. The client limits the depth of lists.
fn size(reply: &Reply) -> usize {
    let content = match reply {
        Reply::Null | Reply::Integer(_) => 0,
        Reply::Text(text) => text.len(),
        Reply::Error(text) => text.len(),
        Reply::List(elements) => elements.iter().map(size).sum(),
    };
    content + "$0\r\n".len()
}

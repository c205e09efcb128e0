//! Celery keeps a list for each priority. The jobs that workers have taken from any queue are in the hash `unacked`, and
//! in the order of delivery in `unacked_index`. They leave both when they start, or with `acks_late` when they end.

use std::time::Duration;

use jiff::Timestamp;
use neap_triggers::PollError;
use neap_units::{Framework, Jobs};
use serde_json::Value;

use super::reader::{List, Reader};
use super::sightings::Sightings;
use crate::client::Reply;

/// Maximum number of beginnings of the list's name that are tried as `global_keyprefix`.
const MAX_PREFIXES: usize = 4;
/// Maximum number of held jobs that are followed. They are the latest deliveries.
const MAX_HELD: usize = 2_000;
/// Number of jobs whose content the first poll reads, and the most that any does.
const FIRST_BATCH: usize = 16;
const MAX_BATCH: usize = 64;
/// A batch with fewer bytes is doubled.
const SMALL_BATCH_BYTES: usize = 64 * 1024;
/// A job that is held for longer no longer counts. Nothing marks those of a killed worker, which stay for an hour.
const ABANDONED_AFTER: Duration = Duration::from_secs(300);

pub(super) struct Celery {
    prefix: String,
    queue: String,
    /// What comes between the name of the list and a priority.
    separator: &'static str,
    held: Sightings<Held>,
    batch: usize,
    /// The share of the last batch that was due and from this queue. It is applied to the jobs that were not read.
    due_share: f64,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Held {
    #[default]
    Unread,
    TooLarge,
    /// It is from another queue, or has started since it was listed.
    Other,
    /// Workers take jobs with a countdown at once, and keep them until this time.
    DueAt(Timestamp),
}

impl Celery {
    pub(super) async fn recognise(
        redis: &mut Reader<'_>,
        list: &str,
    ) -> Result<Option<Self>, PollError> {
        for (prefix, queue, key) in telltale_keys(list) {
            if !redis.confirms(&["EXISTS", &key]).await? {
                continue;
            }
            // A binding has the same separator. The colon is the usual replacement for the default.
            let binding = format!("{queue}::{queue}");
            let has_colon = redis.confirms(&["SISMEMBER", &key, &binding]).await?;
            return Ok(Some(Self {
                prefix: prefix.to_owned(),
                queue: queue.to_owned(),
                separator: if has_colon { ":" } else { "\x06\x16" },
                held: Sightings::default(),
                batch: FIRST_BATCH,
                due_share: 0.0,
            }));
        }
        Ok(None)
    }

    pub(super) async fn read(
        &mut self,
        redis: &mut Reader<'_>,
        list: List<'_>,
    ) -> Result<Jobs, PollError> {
        let queued = list.length + self.count_prioritised(redis, list.name).await?;
        let index = format!("{}unacked_index", self.prefix);
        let last = (MAX_HELD - 1).to_string();
        let mut tags = redis
            .texts(&["ZREVRANGE", &index, "0", &last], MAX_HELD)
            .await?;
        self.held.update(&tags);
        tags.retain(|tag| matches!(self.held.details(tag), Some(Held::Unread)));
        if !tags.is_empty() {
            self.read_batch(redis, &tags, list.read_at).await?;
        }

        let (mut held, mut oldest_wait) = (0.0, None);
        for (age, job) in self.held.ages() {
            match *job {
                Held::DueAt(due) if due <= list.read_at => {
                    let wait = age.min(list.read_at.duration_since(due).unsigned_abs());
                    if wait < ABANDONED_AFTER {
                        held += 1.0;
                        oldest_wait = oldest_wait.max(Some(wait));
                    }
                }
                Held::Unread | Held::TooLarge if age < ABANDONED_AFTER => held += self.due_share,
                _ => {}
            }
        }
        Ok(Jobs {
            framework: Framework::Celery,
            processes: None,
            queued,
            held: f64::round(held) as u64,
            arrived: None,
            oldest_wait,
        })
    }

    async fn count_prioritised(
        &self,
        redis: &mut Reader<'_>,
        list: &str,
    ) -> Result<u64, PollError> {
        let key = |priority: u8| format!("{list}{}{priority}", self.separator);
        let keys: Vec<String> = (1..=9).map(key).collect();
        let mut words = vec!["EXISTS"];
        words.extend(keys.iter().map(String::as_str));
        let mut count = 0;
        // Most queues have none. A cluster refuses this shortcut.
        if redis.call(&words).await? != Reply::Integer(0) {
            for key in &keys {
                count += redis.count(&["LLEN", key]).await?;
            }
        }
        Ok(count)
    }

    /// Reads an even sample of the `unread` jobs. Only the content of a job shows its queue, and when it is due.
    async fn read_batch(
        &mut self,
        redis: &mut Reader<'_>,
        unread: &[String],
        now: Timestamp,
    ) -> Result<(), PollError> {
        let step = unread.len().div_ceil(self.batch);
        let tags: Vec<&str> = unread.iter().step_by(step).map(String::as_str).collect();
        let key = format!("{}unacked", self.prefix);
        let words = [&["HMGET", key.as_str()][..], &tags[..]].concat();
        let jobs = match redis.texts(&words, tags.len()).await {
            Ok(entries) => {
                let bytes: usize = entries.iter().map(String::len).sum();
                if step > 1 && bytes < SMALL_BATCH_BYTES {
                    self.batch = MAX_BATCH.min(2 * self.batch);
                }
                let jobs: Vec<Held> = entries.iter().map(|entry| self.parse(entry)).collect();
                let due = jobs
                    .iter()
                    .filter(|job| matches!(job, Held::DueAt(due) if *due <= now));
                self.due_share = due.count() as f64 / tags.len() as f64;
                jobs
            }
            Err(PollError::TooLarge { .. }) if tags.len() == 1 => vec![Held::TooLarge],
            Err(PollError::TooLarge { .. }) => {
                self.batch = tags.len() / 2;
                Vec::new()
            }
            Err(error) => return Err(error),
        };
        for (tag, job) in tags.into_iter().zip(jobs) {
            if let Some(known) = self.held.details(tag) {
                *known = job;
            }
        }
        Ok(())
    }

    /// Parses `[message, exchange, routing key]`.
    fn parse(&self, entry: &str) -> Held {
        let entry: Value = serde_json::from_str(entry).unwrap_or_default();
        if entry[2].as_str() != Some(self.queue.as_str()) {
            return Held::Other;
        }
        let eta = entry[0]["headers"]["eta"].as_str();
        Held::DueAt(
            eta.and_then(|eta| eta.parse().ok())
                .unwrap_or(Timestamp::UNIX_EPOCH),
        )
    }
}

/// Returns the ways to divide `list` into a prefix and a queue, each with a key that would confirm it.
fn telltale_keys(list: &str) -> Vec<(&str, &str, String)> {
    let ends = list
        .match_indices([':', '_', '-', '.', '}'])
        .map(|(position, _)| position + 1);
    let (mut bindings, mut indexes) = (Vec::new(), Vec::new());
    for end in [0].into_iter().chain(ends.take(MAX_PREFIXES)) {
        let (prefix, queue) = list.split_at(end);
        bindings.push((prefix, queue, format!("{prefix}_kombu.binding.{queue}")));
        // For a queue whose exchange has another name.
        indexes.push((prefix, queue, format!("{prefix}unacked_index")));
    }
    bindings.extend(indexes.into_iter().rev());
    bindings
}

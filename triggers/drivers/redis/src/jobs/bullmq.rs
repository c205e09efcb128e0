//! BullMQ keeps the ids of its jobs in one key for each state, such as `bull:QUEUE:wait`. Its workers do not prefetch, and
//! they requeue the jobs of dead ones.

use std::time::Duration;

use neap_triggers::PollError;
use neap_units::{Framework, Jobs};

use super::reader::{List, Pause, Reader};
use super::sightings::{MAX_TIMED, Sightings};
use crate::client::Reply;

/// The score of a delayed job is the time at which it is due, with 12 more bits for the order.
const SCORES_PER_MILLISECOND: i64 = 4096;
/// Number of the latest events that are searched for duplicates, and how many of them spoil the total.
const EVENTS: &str = "50";
const MANY_DUPLICATES: usize = 5;
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
/// Time for which the total is then left out.
const SPOILT_FOR: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct BullMq {
    /// The name of the list, without `:wait`.
    queue: String,
    queued: Sightings,
    arrivals: Arrivals,
    search: Pause,
    has_duplicates: bool,
}

/// A total of the jobs that have become due. Neither it nor the finished jobs that follow from it ever fall, although
/// a job can be delayed again, or be retried without a new number.
#[derive(Default)]
struct Arrivals {
    total: u64,
    due: u64,
    unfinished: u64,
}

impl Arrivals {
    /// `due` are all jobs that were ever added, less those that may not start yet.
    fn advance(&mut self, due: u64, unfinished: u64) -> u64 {
        let at_least = unfinished.saturating_sub(self.unfinished);
        let total = self
            .total
            .saturating_add(due.saturating_sub(self.due).max(at_least));
        *self = Self {
            total,
            due,
            unfinished,
        };
        total
    }
}

impl BullMq {
    pub(super) async fn recognise(
        redis: &mut Reader<'_>,
        list: &str,
    ) -> Result<Option<Self>, PollError> {
        let Some(queue) = list.strip_suffix(":wait") else {
            return Ok(None);
        };
        let found = Self {
            queue: queue.to_owned(),
            ..Self::default()
        };
        let exists = redis.confirms(&["EXISTS", &found.key("meta")]).await?;
        Ok(exists.then_some(found))
    }

    pub(super) async fn read(
        &mut self,
        redis: &mut Reader<'_>,
        list: List<'_>,
    ) -> Result<Jobs, PollError> {
        let held = redis.count(&["LLEN", &self.key("active")]).await?;
        let running = Jobs {
            framework: Framework::BullMq,
            processes: None,
            queued: 0,
            held,
            arrived: None,
            oldest_wait: None,
        };
        // It also counts jobs with ids of their own.
        let added = redis.text(&["GET", &self.key("id")]).await?;
        let prioritised = redis.count(&["ZCARD", &self.key("prioritized")]).await?;
        let (overdue, not_due) = self.count_delayed(redis, list).await?;
        let parents = redis
            .count(&["ZCARD", &self.key("waiting-children")])
            .await?;
        // The jobs of a paused queue do not wait for pods.
        if redis
            .confirms(&["HEXISTS", &self.key("meta"), "paused"])
            .await?
        {
            self.queued.update(&[]);
            return Ok(running);
        }
        self.time_jobs(redis, list, prioritised).await?;
        self.search_duplicates(redis).await;

        let queued = list.length + prioritised + overdue;
        let due = added
            .parse::<u64>()
            .unwrap_or(0)
            .saturating_sub(not_due + parents);
        let arrived = self.arrivals.advance(due, queued + held);
        Ok(Jobs {
            queued,
            arrived: (!self.has_duplicates).then_some(arrived),
            oldest_wait: self.queued.oldest(),
            ..running
        })
    }

    /// Returns the delayed jobs that are due, and the others. Only a free worker moves the former to the list.
    async fn count_delayed(
        &self,
        redis: &mut Reader<'_>,
        list: List<'_>,
    ) -> Result<(u64, u64), PollError> {
        let key = self.key("delayed");
        let now = (list.read_at.as_millisecond() * SCORES_PER_MILLISECOND).to_string();
        let all = redis.count(&["ZCARD", &key]).await?;
        let due = match all {
            0 => 0,
            _ => redis.count(&["ZCOUNT", &key, "0", &now]).await?,
        };
        Ok((due, all.saturating_sub(due)))
    }

    async fn time_jobs(
        &mut self,
        redis: &mut Reader<'_>,
        list: List<'_>,
        prioritised: u64,
    ) -> Result<(), PollError> {
        let mut ids = Vec::new();
        if list.length > 0 {
            let first = format!("-{MAX_TIMED}");
            ids = redis
                .texts(&["LRANGE", list.name, &first, "-1"], MAX_TIMED)
                .await?;
        }
        if prioritised > 0 {
            let (key, last) = (self.key("prioritized"), (MAX_TIMED - 1).to_string());
            ids.extend(
                redis
                    .texts(&["ZRANGE", &key, "0", &last], MAX_TIMED)
                    .await?,
            );
        }
        self.queued.update(&ids);
        Ok(())
    }

    /// A duplicate that BullMQ drops is counted as added, and would look like a job that took no time.
    async fn search_duplicates(&mut self, redis: &mut Reader<'_>) {
        if !self.search.is_over() {
            return;
        }
        let key = self.key("events");
        // Events have the results of jobs, which may be too large.
        if let Ok(Reply::List(events)) = redis
            .call(&["XREVRANGE", &key, "+", "-", "COUNT", EVENTS])
            .await
        {
            let duplicates = events.iter().filter(|event| is_duplicate(event));
            self.has_duplicates = duplicates.count() >= MANY_DUPLICATES;
        }
        self.search.start(if self.has_duplicates {
            SPOILT_FOR
        } else {
            SEARCH_INTERVAL
        });
    }

    fn key(&self, name: &str) -> String {
        format!("{}:{name}", self.queue)
    }
}

/// An event is `[id, ["event", kind, ...]]`.
fn is_duplicate(event: &Reply) -> bool {
    if let Reply::List(parts) = event
        && let Some(Reply::List(fields)) = parts.get(1)
        && let Some(Reply::Text(kind)) = fields.get(1)
    {
        return kind == b"duplicated" || kind == b"deduplicated";
    }
    false
}

//! Dramatiq lists the ids of queued jobs in `NAMESPACE:QUEUE`. All unfinished ones are in the hash `NAMESPACE:QUEUE.msgs`.
//! Delayed and failed jobs have other keys.

use std::time::Duration;

use neap_triggers::PollError;
use neap_units::{Framework, Jobs};

use super::reader::{List, Pause, Reader};
use super::sightings::{MAX_TIMED, Sightings};

/// Dramatiq's default. It requeues the jobs of a dead worker only by chance, often many minutes later.
const HEARTBEAT_TIMEOUT_MILLIS: f64 = 60_000.0;
/// Maximum number of dead processes whose jobs are counted. Idle producers are among them.
const MAX_DEAD: usize = 32;
const RECOUNT_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct Dramatiq {
    namespace: String,
    queue: String,
    queued: Sightings,
    /// Jobs that dead workers hold.
    abandoned: u64,
    recount: Pause,
}

impl Dramatiq {
    pub(super) async fn recognise(
        redis: &mut Reader<'_>,
        list: &str,
    ) -> Result<Option<Self>, PollError> {
        let Some((namespace, queue)) = list.rsplit_once(':') else {
            return Ok(None);
        };
        // These jobs are not due.
        if queue.ends_with(".DQ") {
            return Ok(None);
        }
        let found = Self {
            namespace: namespace.to_owned(),
            queue: queue.to_owned(),
            ..Self::default()
        };
        let exists = redis.confirms(&["EXISTS", &found.heartbeats()]).await?;
        Ok(exists.then_some(found))
    }

    pub(super) async fn read(
        &mut self,
        redis: &mut Reader<'_>,
        list: List<'_>,
    ) -> Result<Jobs, PollError> {
        let messages = format!("{}.msgs", list.name);
        let taken = redis
            .count(&["HLEN", &messages])
            .await?
            .saturating_sub(list.length);
        if taken > 0 && self.recount.is_over() {
            self.abandoned = self.count_abandoned(redis).await?;
            self.recount.start(RECOUNT_INTERVAL);
        }
        let last = (MAX_TIMED - 1).to_string();
        let ids = match list.length {
            0 => Vec::new(),
            _ => {
                redis
                    .texts(&["LRANGE", list.name, "0", &last], MAX_TIMED)
                    .await?
            }
        };
        self.queued.update(&ids);
        Ok(Jobs {
            framework: Framework::Dramatiq,
            queued: list.length,
            held: taken.saturating_sub(self.abandoned),
            arrived: None,
            oldest_wait: self.queued.oldest(),
        })
    }

    /// Heartbeats are compared with the latest one, so Neap's clock plays no part.
    async fn count_abandoned(&self, redis: &mut Reader<'_>) -> Result<u64, PollError> {
        let key = self.heartbeats();
        let latest = redis
            .texts(&["ZREVRANGE", &key, "0", "0", "WITHSCORES"], 2)
            .await?;
        let Some(latest) = latest.get(1).and_then(|score| score.parse::<f64>().ok()) else {
            return Ok(0);
        };
        let (before, limit) = (
            (latest - HEARTBEAT_TIMEOUT_MILLIS).to_string(),
            MAX_DEAD.to_string(),
        );
        let words = ["ZREVRANGEBYSCORE", &key, &before, "0", "LIMIT", "0", &limit];
        let mut count = 0;
        for worker in redis.texts(&words, MAX_DEAD).await? {
            let held = format!("{}:__acks__.{worker}.{}", self.namespace, self.queue);
            count += redis.count(&["SCARD", &held]).await?;
        }
        Ok(count)
    }

    fn heartbeats(&self) -> String {
        format!("{}:__heartbeats__", self.namespace)
    }
}

//! Sidekiq keeps whole jobs in `queue:QUEUE`. Each member of `processes` publishes its running jobs with a heartbeat, in
//! keys that expire a minute after it dies.
//!
//! `stat:processed` is not read: it covers all queues, and each process adds to it only with its heartbeat.

use std::time::Duration;

use neap_triggers::PollError;
use neap_units::{Framework, Jobs};
use serde_json::Value;
use tokio::time::Instant;

use super::reader::{List, Pause, Reader};

/// Maximum number of processes that are read. If there are more, they are a sample.
const MAX_PROCESSES: usize = 50;
/// Maximum number of running jobs of a process that are read.
const MAX_THREADS: usize = 200;
/// That of Sidekiq 6. Later versions have twice as much.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Larger times are in milliseconds, as since Sidekiq 8.
const MAX_SECONDS: f64 = 1e11;

pub(super) struct Sidekiq {
    prefix: String,
    queue: String,
    running: u64,
    recount: Pause,
    /// When the list was last empty, or else first read.
    empty_at: Instant,
}

impl Sidekiq {
    pub(super) async fn recognise(
        redis: &mut Reader<'_>,
        list: &str,
    ) -> Result<Option<Self>, PollError> {
        let Some((prefix, queue)) = list.split_once("queue:") else {
            return Ok(None);
        };
        // Resque has its other keys too.
        let processes = format!("{prefix}processes");
        let exists = redis.confirms(&["EXISTS", &processes]).await?;
        Ok(exists.then(|| Self {
            prefix: prefix.to_owned(),
            queue: queue.to_owned(),
            running: 0,
            recount: Pause::default(),
            empty_at: Instant::now(),
        }))
    }

    pub(super) async fn read(
        &mut self,
        redis: &mut Reader<'_>,
        list: List<'_>,
    ) -> Result<Jobs, PollError> {
        if self.recount.is_over() {
            self.running = self.count_running(redis).await?;
            self.recount.start(HEARTBEAT_INTERVAL);
        }
        let oldest_wait = if list.length == 0 {
            self.empty_at = Instant::now();
            None
        } else {
            self.oldest_wait(redis, list).await
        };
        Ok(Jobs {
            framework: Framework::Sidekiq,
            processes: None,
            queued: list.length,
            held: self.running,
            arrived: None,
            oldest_wait,
        })
    }

    async fn oldest_wait(&self, redis: &mut Reader<'_>, list: List<'_>) -> Option<Duration> {
        let job = redis.text(&["LINDEX", list.name, "-1"]).await.ok()?;
        let time = parse(&job)["enqueued_at"].as_f64()?;
        let millis = if time > MAX_SECONDS { time } else { time * 1e3 };
        let wait = Duration::from_millis((list.read_at.as_millisecond() as f64 - millis) as u64);
        // The producer's clock may be behind, and a job that a stopping worker puts back keeps its time.
        Some(wait.min(self.empty_at.elapsed()))
    }

    async fn count_running(&self, redis: &mut Reader<'_>) -> Result<u64, PollError> {
        let (key, limit) = (
            format!("{}processes", self.prefix),
            MAX_PROCESSES.to_string(),
        );
        let sample = redis
            .texts(&["SRANDMEMBER", &key, &limit], MAX_PROCESSES)
            .await?;
        let mut running = 0;
        for process in &sample {
            running += self.count_running_in(redis, process).await?;
        }
        if sample.len() < MAX_PROCESSES {
            return Ok(running);
        }
        let processes = redis.count(&["SCARD", &key]).await?;
        Ok(running * processes / MAX_PROCESSES as u64)
    }

    async fn count_running_in(
        &self,
        redis: &mut Reader<'_>,
        process: &str,
    ) -> Result<u64, PollError> {
        let key = format!("{}{process}", self.prefix);
        let fields = redis.texts(&["HMGET", &key, "busy", "info"], 2).await?;
        let [busy, info] = &fields[..] else {
            return Ok(0);
        };
        let (busy, info) = (busy.parse::<u16>().unwrap_or(0), parse(info));
        let is_ours = |queue: &Value| queue.as_str() == Some(self.queue.as_str());
        match info["queues"].as_array() {
            _ if busy == 0 => return Ok(0),
            Some(queues) if !queues.iter().any(is_ours) => return Ok(0),
            Some(queues) if queues.iter().all(is_ours) => return Ok(busy.into()),
            _ => {}
        }
        // Sidekiq 6.4 has the second name.
        for name in ["work", "workers"] {
            let key = format!("{key}:{name}");
            if redis.has_room()
                && usize::from(busy) <= MAX_THREADS
                && let Ok(jobs) = redis.texts(&["HVALS", &key], MAX_THREADS).await
                && !jobs.is_empty()
            {
                return Ok(jobs
                    .iter()
                    .filter(|job| is_ours(&parse(job)["queue"]))
                    .count() as u64);
            }
        }
        // Any of them may be from this queue.
        Ok(busy.into())
    }
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_default()
}

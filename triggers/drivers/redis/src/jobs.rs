//! For a goal: finds the framework that keeps its jobs in a list, and reads those that the list does not show.
//!
//! All commands only read, and none scans the database. If they fail, the goal gets the length of the list.

mod bullmq;
mod celery;
mod dramatiq;
mod reader;
mod sidekiq;
mod sightings;

use std::time::Duration;

use neap_triggers::{PollCall, PollError};
use neap_units::Jobs;
use tokio::sync::Mutex;

use crate::client::RedisClient;
use crate::link::{Commands, RedisLink};
use bullmq::BullMq;
use celery::Celery;
use dramatiq::Dramatiq;
use reader::{List, Pause, Reader};
use sidekiq::Sidekiq;

/// Time until the next attempt, if no framework was found or its keys could not be read.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// What the polls of one list have found out. They do not overlap, so nobody waits for the locks.
#[derive(Default)]
pub(crate) struct JobFinder {
    /// It stays once it is found, because an idle framework may have no keys.
    framework: Mutex<Option<Framework>>,
    retry: Mutex<Pause>,
}

impl JobFinder {
    /// Returns the jobs of the list `name`, which has `length` elements.
    pub(crate) async fn find(
        &self,
        link: &RedisLink,
        name: &str,
        length: u64,
        call: PollCall,
    ) -> Option<Jobs> {
        let mut retry = self.retry.lock().await;
        if !retry.is_over() {
            return None;
        }
        let query = JobsQuery {
            framework: &self.framework,
            list: List {
                name,
                length,
                read_at: call.wall,
            },
        };
        let jobs = Box::pin(link.run_within(call.timeout, &query))
            .await
            .ok()
            .flatten();
        if jobs.is_none() {
            retry.start(RETRY_INTERVAL);
        }
        jobs
    }
}

enum Framework {
    BullMq(BullMq),
    Celery(Celery),
    Dramatiq(Dramatiq),
    Sidekiq(Sidekiq),
}

impl Framework {
    async fn recognise(redis: &mut Reader<'_>, list: &str) -> Result<Option<Self>, PollError> {
        if let Some(found) = BullMq::recognise(redis, list).await? {
            return Ok(Some(Self::BullMq(found)));
        }
        if let Some(found) = Sidekiq::recognise(redis, list).await? {
            return Ok(Some(Self::Sidekiq(found)));
        }
        if let Some(found) = Dramatiq::recognise(redis, list).await? {
            return Ok(Some(Self::Dramatiq(found)));
        }
        // Last, because its lists can have any name.
        Ok(Celery::recognise(redis, list).await?.map(Self::Celery))
    }
}

struct JobsQuery<'a> {
    framework: &'a Mutex<Option<Framework>>,
    list: List<'a>,
}

impl Commands for JobsQuery<'_> {
    type Value = Option<Jobs>;

    async fn send(&self, client: &mut RedisClient) -> Result<Option<Jobs>, PollError> {
        let (redis, list) = (&mut Reader::new(client), self.list);
        let mut framework = self.framework.lock().await;
        if framework.is_none() {
            *framework = Framework::recognise(redis, list.name).await?;
        }
        let jobs = match &mut *framework {
            Some(Framework::BullMq(queue)) => queue.read(redis, list).await,
            Some(Framework::Celery(queue)) => queue.read(redis, list).await,
            Some(Framework::Dramatiq(queue)) => queue.read(redis, list).await,
            Some(Framework::Sidekiq(queue)) => queue.read(redis, list).await,
            None => return Ok(None),
        };
        jobs.map(Some)
    }
}

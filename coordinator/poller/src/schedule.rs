//! The queries to poll, when each is due, and which of the due ones may start.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use neap_cluster::FairQueue;
use neap_triggers::{PollError, PolledTrigger, QueryKey};
use neap_units::ObjectKey;
use neap_units::clock::BootTime;
use tokio_util::sync::DropGuard;

use super::config_digests::ConfigDigests;
use super::poller::{PollEvent, PollResult, PollSpec};
use super::push::{Stream, StreamSlots};

/// A query whose last poll took this long is slow.
const SLOW_POLL: Duration = Duration::from_secs(1);
/// A query that keeps timing out is polled at least this often, or at its interval if that is longer.
const MAX_BACKOFF: Duration = Duration::from_secs(120);
/// Minimum time between the end of a poll and one that its event source asks for.
const MIN_PAUSE: Duration = Duration::from_millis(500);

/// A query and its polling interval.
pub(super) type JobKey = (QueryKey, Duration);

/// Queries that share slots. A namespace's slow queries have slots of their own, so that they do not delay the others.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct SlotGroup {
    namespace: Arc<str>,
    is_slow: bool,
}

#[derive(Debug)]
struct Job {
    /// Distinguishes the job from an earlier one with the same key.
    id: u64,
    source: Arc<dyn PolledTrigger>,
    /// The triggers that share the query, by target and index of the trigger.
    subscribers: BTreeMap<(ObjectKey, usize), PollSpec>,
    due: BootTime,
    /// Whether the job waits for its due time. Otherwise it waits for a slot or is being polled.
    is_scheduled: bool,
    /// Whether the query has been polled in this epoch.
    was_polled: bool,
    /// The last result of this epoch.
    last_result: Option<PollResult>,
    /// Whether the last poll took [`SLOW_POLL`] or timed out.
    is_slow: bool,
    /// Number of polls in a row that timed out.
    timeouts: u32,
    /// Number of intervals until the next poll. In the meantime, the last error counts again.
    skipped_intervals: u32,
    /// Ends the stream on which the event source reports changes.
    stream: Option<DropGuard>,
    /// Whether it has reported one that the poll in progress may have missed.
    has_news: bool,
    /// When the last poll ended.
    polled_at: BootTime,
}

impl Job {
    fn shortened_after_failure(&self, interval: Duration) -> Duration {
        if self
            .last_result
            .as_ref()
            .is_none_or(|last| last.reading.is_ok())
        {
            return interval;
        }
        self.subscribers
            .values()
            .filter_map(|spec| spec.retry_interval)
            .fold(interval, Duration::min)
    }
}

/// A poll that has a slot.
#[derive(Debug, Clone)]
pub(super) struct StartedPoll {
    pub(super) key: JobKey,
    pub(super) source: Arc<dyn PolledTrigger>,
    job_id: u64,
    epoch: u64,
    group: SlotGroup,
}

/// All polling jobs. Triggers with the same query and interval share one job.
#[derive(Debug)]
pub(super) struct PollJobs {
    jobs: HashMap<JobKey, Job>,
    by_target: HashMap<ObjectKey, Vec<JobKey>>,
    /// Jobs that wait for their due time.
    schedule: BTreeSet<(BootTime, JobKey)>,
    /// Due jobs with their ids.
    due: FairQueue<SlotGroup, (JobKey, u64)>,
    /// Events to send before the next poll starts.
    pending_events: Vec<PollEvent>,
    is_polling: bool,
    /// Incremented when polling starts or stops. Results of polls from an earlier epoch are dropped.
    epoch: u64,
    last_job_id: u64,
    streams: StreamSlots,
}

impl PollJobs {
    /// `slots` is the maximum number of concurrent polls.
    pub(super) fn new(slots: usize) -> Self {
        Self {
            jobs: HashMap::new(),
            by_target: HashMap::new(),
            schedule: BTreeSet::new(),
            due: FairQueue::new(slots),
            pending_events: Vec::new(),
            is_polling: false,
            epoch: 0,
            last_job_id: 0,
            streams: StreamSlots::default(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    /// Returns the number of due jobs that wait for a slot. While polling is stopped, none do.
    pub(super) fn waiting(&self) -> usize {
        if !self.is_polling {
            return 0;
        }
        self.due.waiting()
    }

    #[cfg(test)]
    pub(super) fn is_polling(&self) -> bool {
        self.is_polling
    }

    #[cfg(test)]
    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Replaces the polled triggers of a target. New queries are due now.
    pub(super) fn set_target(&mut self, key: &ObjectKey, specs: Vec<PollSpec>, now: BootTime) {
        for job_key in self.by_target.remove(key).unwrap_or_default() {
            self.unsubscribe(key, job_key, &specs);
        }
        if specs.is_empty() {
            return;
        }
        let job_keys = specs.iter().map(PollSpec::job_key).collect();
        self.by_target.insert(key.clone(), job_keys);
        for spec in specs {
            self.subscribe(key, spec, now);
        }
    }

    fn subscribe(&mut self, key: &ObjectKey, spec: PollSpec, now: BootTime) {
        let job_key = spec.job_key();
        let subscriber = (key.clone(), spec.trigger);
        let Some(job) = self.jobs.get_mut(&job_key) else {
            self.last_job_id += 1;
            let job = Job {
                id: self.last_job_id,
                source: spec.source.clone(),
                subscribers: BTreeMap::from([(subscriber, spec)]),
                due: now,
                is_scheduled: true,
                was_polled: false,
                last_result: None,
                is_slow: false,
                timeouts: 0,
                skipped_intervals: 0,
                stream: None,
                has_news: false,
                polled_at: now,
            };
            self.jobs.insert(job_key, job);
            self.schedule.insert((now, job_key));
            return;
        };
        let is_new = job.subscribers.insert(subscriber.clone(), spec).is_none();
        if let Some(result) = job.last_result.clone().filter(|_| is_new) {
            let event = PollEvent::polled(subscriber, job_key.0, result);
            self.pending_events.push(event);
        }
    }

    /// Removes the triggers of a target from a job, except those in `kept`.
    fn unsubscribe(&mut self, key: &ObjectKey, job_key: JobKey, kept: &[PollSpec]) {
        let Some(job) = self.jobs.get_mut(&job_key) else {
            return;
        };
        job.subscribers.retain(|(target, trigger), _| {
            let mut kept = kept.iter();
            target != key || kept.any(|spec| spec.trigger == *trigger && spec.job_key() == job_key)
        });
        if job.subscribers.is_empty() {
            self.schedule.remove(&(job.due, job_key));
            self.jobs.remove(&job_key);
        }
    }

    /// Starts or stops polling. When polling starts, every query is due.
    pub(super) fn set_polling(&mut self, polling: bool, now: BootTime) {
        if self.is_polling {
            self.pending_events = vec![PollEvent::Restarted];
        }
        self.is_polling = polling;
        self.epoch += 1;
        for job in self.jobs.values_mut() {
            job.last_result = None;
            job.stream = None;
            job.skipped_intervals = 0;
        }
        if !polling {
            return;
        }
        self.schedule.clear();
        for (key, job) in &mut self.jobs {
            job.due = now;
            job.was_polled = false;
            if job.is_scheduled {
                self.schedule.insert((now, *key));
            }
        }
    }

    /// Removes and returns the events to send.
    pub(super) fn take_events(&mut self) -> Vec<PollEvent> {
        std::mem::take(&mut self.pending_events)
    }

    /// Returns when the next job is due, or `None` if there is none or polling is stopped.
    pub(super) fn next_due(&self) -> Option<BootTime> {
        let (at, _) = self.schedule.first().filter(|_| self.is_polling)?;
        Some(*at)
    }

    /// Gives due jobs a slot, as far as there are any, and returns them.
    pub(super) fn start_due(&mut self, now: BootTime) -> Vec<StartedPoll> {
        while self.next_due().is_some_and(|at| at <= now) {
            let Some((_, key)) = self.schedule.pop_first() else {
                break;
            };
            self.request_slot(key, now);
        }
        if !self.is_polling {
            return Vec::new();
        }
        let mut started = Vec::new();
        while let Some((group, (key, job_id))) = self.due.take_slot() {
            let Some(job) = self.jobs.get(&key).filter(|job| job.id == job_id) else {
                self.due.free_slot(&group);
                continue;
            };
            started.push(StartedPoll {
                key,
                source: job.source.clone(),
                job_id,
                epoch: self.epoch,
                group,
            });
        }
        started
    }

    fn request_slot(&mut self, key: JobKey, now: BootTime) {
        let Some(job) = self.jobs.get_mut(&key) else {
            return;
        };
        if job.skipped_intervals > 0
            && let Some(last) = &job.last_result
        {
            job.skipped_intervals -= 1;
            let result = PollResult {
                at: now,
                ..last.clone()
            };
            let subscribers = job.subscribers.keys().cloned();
            let events =
                subscribers.map(|trigger| PollEvent::polled(trigger, key.0, result.clone()));
            self.pending_events.extend(events);
            job.due = now + job.shortened_after_failure(key.1);
            self.schedule.insert((job.due, key));
            return;
        }
        // A shared query uses the slots of the least busy namespace, so that no other one can delay it.
        let groups = job.subscribers.keys().map(|(target, _)| SlotGroup {
            namespace: target.namespace.clone(),
            is_slow: job.is_slow,
        });
        if let Some(group) = groups.min_by_key(|group| self.due.load(group)) {
            job.is_scheduled = false;
            self.due.push(&group, (key, job.id));
        }
    }

    /// Stores a result for later subscribers. Returns the current ones, including those that subscribed during
    /// the poll.
    ///
    /// Returns none if the result is from an earlier epoch: another leader may have used newer ones.
    pub(super) fn store_result(
        &mut self,
        poll: &StartedPoll,
        result: &PollResult,
    ) -> Vec<(ObjectKey, usize)> {
        let is_current = poll.epoch == self.epoch;
        let Some(job) = self.job_of(poll).filter(|_| is_current) else {
            return Vec::new();
        };
        let has_timed_out = matches!(result.reading, Err(PollError::Timeout { .. }));
        job.is_slow = has_timed_out || result.duration >= SLOW_POLL;
        job.timeouts = if has_timed_out { job.timeouts + 1 } else { 0 };
        job.skipped_intervals = skipped_intervals(job.timeouts, poll.key.1);
        job.last_result = Some(result.clone());
        job.subscribers.keys().cloned().collect()
    }

    /// Frees the slot of a poll and schedules the next one.
    pub(super) fn finish(&mut self, poll: &StartedPoll, now: BootTime) {
        self.due.free_slot(&poll.group);
        let (key, interval) = (poll.key, poll.key.1);
        let is_current = poll.epoch == self.epoch;
        let Some(job) = self.job_of(poll) else {
            return;
        };
        job.is_scheduled = true;
        // A job from an earlier epoch is already due in this one.
        if is_current {
            let interval = if job.was_polled {
                interval
            } else {
                first_interval(key)
            };
            job.was_polled = true;
            // Counted from the due time, so that the duration of polls does not extend the interval.
            job.due = (job.due + job.shortened_after_failure(interval)).max(now);
        }
        job.polled_at = now;
        let (due, has_news) = (job.due, std::mem::take(&mut job.has_news));
        self.schedule.insert((due, key));
        if has_news {
            self.poll_soon(key, now);
        }
    }

    /// Returns the stream to open for a poll, if its event source has one that is not open yet.
    pub(super) fn open_stream(&mut self, poll: &StartedPoll) -> Option<Stream> {
        let job = self.jobs.get_mut(&poll.key)?;
        if job.stream.is_some() || poll.epoch != self.epoch {
            return None;
        }
        let (stream, guard) = self
            .streams
            .take(&poll.group.namespace, job.source.push_source()?)?;
        job.stream = Some(guard);
        Some(stream)
    }

    /// Moves the next poll forward, because the event source has reported a change.
    pub(super) fn poll_soon(&mut self, key: JobKey, now: BootTime) {
        let Some(job) = self.jobs.get_mut(&key) else {
            return;
        };
        if !job.is_scheduled {
            job.has_news = true;
            return;
        }
        self.schedule.remove(&(job.due, key));
        job.due = job.due.min(now.max(job.polled_at + MIN_PAUSE));
        job.skipped_intervals = 0;
        self.schedule.insert((job.due, key));
    }

    /// Returns whether the last poll of a job has succeeded, and forgets its result.
    pub(super) fn take_success(&mut self, key: &JobKey) -> bool {
        let job = self.jobs.get_mut(key);
        job.is_some_and(|job| {
            job.last_result
                .take_if(|last| last.reading.is_ok())
                .is_some()
        })
    }

    /// Returns the targets of a job.
    pub(super) fn targets(&self, key: &JobKey) -> BTreeSet<ObjectKey> {
        let subscribers = self
            .jobs
            .get(key)
            .into_iter()
            .flat_map(|job| job.subscribers.keys());
        subscribers.map(|(target, _)| target.clone()).collect()
    }

    fn job_of(&mut self, poll: &StartedPoll) -> Option<&mut Job> {
        let job = self.jobs.get_mut(&poll.key);
        job.filter(|job| job.id == poll.job_id)
    }

    /// Returns the targets of a job that refer to Secrets or ConfigMaps, with the digests of those.
    pub(super) fn references(&self, key: &JobKey) -> Vec<(ObjectKey, Arc<ConfigDigests>)> {
        let job = self.jobs.get(key);
        let subscribers = job.into_iter().flat_map(|job| &job.subscribers);
        subscribers
            .filter(|(_, spec)| !spec.digests.is_empty())
            .map(|((target, _), spec)| (target.clone(), spec.digests.clone()))
            .collect()
    }
}

/// Returns the time between the first two polls of a query: between half an interval and a whole one,
/// depending on the query. This distributes the queries, which a new leader polls all at once.
fn first_interval((query, interval): JobKey) -> Duration {
    let share = (query.0 % 1_024) as u32;
    interval / 2 + interval / 2 * share / 1_024
}

/// Returns how many intervals to skip after this number of timeouts in a row: 0, 1, 3, 7, ...
fn skipped_intervals(timeouts: u32, interval: Duration) -> u32 {
    let growing = 2_u32.saturating_pow(timeouts.saturating_sub(1)) - 1;
    let max = MAX_BACKOFF.as_millis() / interval.as_millis().max(1);
    growing.min(u32::try_from(max).unwrap_or(u32::MAX).saturating_sub(1))
}

#[cfg(test)]
#[path = "jobs_test.rs"]
mod tests;

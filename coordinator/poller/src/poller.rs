//! Polls each distinct query once per interval.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use neap_cluster::ConfigReader;
use neap_connect::{traffic, within};
use neap_reporting::metrics::Metrics;
use neap_tasks::{Panic, isolate, isolate_future};
use neap_triggers::{PollCall, PollError, PolledTrigger, QueryKey, Reading};
use neap_units::ObjectKey;
use neap_units::clock::{BootTime, Clock};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::config_digests::{ConfigDigests, LatestDigests};
use super::jobs::{JobKey, PollJobs, StartedPoll};
use super::push::Stream;

/// One polled trigger of a target.
#[derive(Debug, Clone)]
pub struct PollSpec {
    /// Index of the trigger in the object's `spec.triggers`.
    pub trigger: usize,
    /// The event source with its query.
    pub source: Arc<dyn PolledTrigger>,
    /// Polling interval.
    pub interval: Duration,
    /// Replaces a longer `interval` after a failed poll.
    pub retry_interval: Option<Duration>,
    /// The Secrets and ConfigMaps with which `source` was built.
    pub digests: Arc<ConfigDigests>,
}

impl PollSpec {
    pub(super) fn job_key(&self) -> JobKey {
        (self.source.query_key(), self.interval)
    }
}

/// Result of one poll.
#[derive(Debug, Clone)]
pub struct PollResult {
    /// The values, or why there are none.
    pub reading: Result<Reading, PollError>,
    /// When the poll ended.
    pub at: BootTime,
    /// How long it took.
    pub duration: Duration,
}

/// Output of the [`Poller`].
#[derive(Debug)]
pub enum PollEvent {
    /// An event source was polled for a trigger.
    Polled {
        /// The target.
        key: ObjectKey,
        /// Index of the trigger in the object's `spec.triggers`.
        trigger: usize,
        /// The query.
        query: QueryKey,
        /// The result. It may be older than the last one that was sent.
        result: PollResult,
    },
    /// The credentials of a target's triggers changed, or the metrics that an event source defines. Its spec has to be
    /// compiled again, before the former one is dropped.
    ReferencesChanged {
        /// The target.
        key: ObjectKey,
    },
    /// An event source cannot report changes. It is still polled.
    PushFailed {
        /// The target.
        key: ObjectKey,
        /// The reason.
        error: PollError,
    },
    /// A poll or a stream panicked. The target must not use the query any more.
    Panicked {
        /// The target.
        key: ObjectKey,
        /// The query.
        query: QueryKey,
        /// The panic.
        panic: Panic,
    },
    /// Polling stopped or started again. All earlier results are outdated.
    Restarted,
}

impl PollEvent {
    pub(super) fn polled(
        (key, trigger): (ObjectKey, usize),
        query: QueryKey,
        result: PollResult,
    ) -> Self {
        Self::Polled {
            key,
            trigger,
            query,
            result,
        }
    }
}

/// Limits of a [`Poller`].
#[derive(Debug, Clone, Copy)]
pub struct PollLimits {
    /// Maximum number of concurrent polls. Namespaces share them fairly, and further polls wait.
    pub concurrent: usize,
    /// Maximum duration of a poll. A trigger may have a shorter timeout.
    pub timeout: Duration,
}

impl Default for PollLimits {
    fn default() -> Self {
        Self {
            concurrent: 128,
            timeout: Duration::from_secs(30),
        }
    }
}

/// Polls the event sources of all targets.
#[derive(Debug)]
pub struct Poller {
    jobs: Mutex<PollJobs>,
    jobs_changed: Notify,
    config_digests: LatestDigests,
    events: mpsc::Sender<PollEvent>,
    clock: Arc<dyn Clock>,
    pub(super) metrics: Arc<Metrics>,
    limits: PollLimits,
}

/// Capacity of the channel for events. When it is full, polling waits.
const EVENT_CAPACITY: usize = 1_024;
/// Sleep time when no job is due.
const IDLE_SLEEP: Duration = Duration::from_secs(3_600);
/// A Secret or ConfigMap is read again after a poll if it was last read this long ago. With the default polling
/// interval of 30 s, a change takes effect within a minute.
const CONFIG_MAX_AGE: Duration = Duration::from_secs(45);
/// The same if the event source refused the request, perhaps because the credentials have changed.
const CONFIG_MAX_AGE_AFTER_REFUSAL: Duration = Duration::from_secs(5);
/// Maximum time for which a failed poll waits for its secret stores.
const ROTATION_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum time until a reading is outdated, without the timeout of the poll.
const MIN_READING_AGE: Duration = Duration::from_secs(30);

impl Poller {
    /// Creates a poller without queries. Returns it with the receiver of its events.
    pub fn new(
        clock: Arc<dyn Clock>,
        metrics: Arc<Metrics>,
        limits: PollLimits,
    ) -> (Arc<Self>, mpsc::Receiver<PollEvent>) {
        let (events, receiver) = mpsc::channel(EVENT_CAPACITY);
        let poller = Self {
            jobs: Mutex::new(PollJobs::new(limits.concurrent)),
            jobs_changed: Notify::new(),
            config_digests: LatestDigests::new(clock.clone()),
            events,
            clock,
            metrics,
            limits,
        };
        (Arc::new(poller), receiver)
    }

    /// Returns the age at which a reading is outdated: three polling intervals, at least 30 s, and the timeout of a
    /// poll.
    pub fn max_reading_age(&self, interval: Duration) -> Duration {
        (interval * 3).max(MIN_READING_AGE) + self.limits.timeout
    }

    /// Replaces the polled triggers of a target. New queries are polled at once.
    pub fn set(&self, key: &ObjectKey, specs: Vec<PollSpec>) {
        for spec in &specs {
            self.config_digests.store(&spec.digests.objects);
        }
        let labels = specs
            .iter()
            .filter_map(|spec| Some((spec.trigger, spec.source.labels()?)));
        self.metrics.scaler_traffic.set_triggers(key, labels);
        let queries = {
            let mut jobs = self.jobs.lock();
            jobs.set_target(key, specs, self.clock.boottime());
            jobs.len()
        };
        self.metrics.poll_queries.set(gauge_value(queries));
        self.jobs_changed.notify_one();
    }

    /// Removes the polled triggers of a target.
    pub fn remove(&self, key: &ObjectKey) {
        self.set(key, Vec::new());
    }

    /// Starts or stops polling. When polling starts, every query is polled at once.
    pub fn set_polling(&self, polling: bool) {
        let now = self.clock.boottime();
        self.jobs.lock().set_polling(polling, now);
        self.jobs_changed.notify_one();
    }

    #[cfg(test)]
    pub(super) fn is_polling(&self) -> bool {
        self.jobs.lock().is_polling()
    }

    #[cfg(test)]
    pub(super) fn epoch(&self) -> u64 {
        self.jobs.lock().epoch()
    }

    /// Runs until stopped. `config` reads the Secrets and ConfigMaps of the triggers again.
    pub async fn run(self: Arc<Self>, config: Arc<dyn ConfigReader>, stop: CancellationToken) {
        let tasks = TaskTracker::new();
        let spawn = |task, job, work: BoxFuture<'static, ()>| {
            let poller = self.clone();
            tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
                if let Err(panic) = isolate_future(task, work).await {
                    poller.report_panic(job, panic).await;
                }
            }));
        };
        loop {
            let jobs_changed = self.jobs_changed.notified();
            let now = self.clock.boottime();
            // Taken under one lock: `Restarted` must be sent before the results of the new epoch.
            let (started, events, next_due) = {
                let mut jobs = self.jobs.lock();
                let started = jobs.start_due(now);
                self.metrics.polls_waiting.set(gauge_value(jobs.waiting()));
                (started, jobs.take_events(), jobs.next_due())
            };
            for event in events {
                if self.events.send(event).await.is_err() {
                    return;
                }
            }
            for poll in started {
                let job = poll.key;
                match isolate("push stream", || self.jobs.lock().open_stream(&poll)) {
                    Ok(None) => {}
                    Ok(Some(stream)) => {
                        spawn(
                            "push stream",
                            job,
                            Box::pin(self.clone().follow(job, stream)),
                        );
                    }
                    Err(panic) => self.report_panic(job, panic).await,
                }
                spawn(
                    "poll",
                    job,
                    Box::pin(self.clone().poll_and_check(poll, config.clone())),
                );
            }
            tokio::select! {
                () = stop.cancelled() => break,
                () = jobs_changed => {}
                () = self.clock.sleep_until(next_due.unwrap_or(now + IDLE_SLEEP)) => {}
            }
        }
        tasks.close();
        tasks.wait().await;
    }

    /// Polls a query, and then checks whether its credentials have changed.
    async fn poll_and_check(self: Arc<Self>, poll: StartedPoll, config: Arc<dyn ConfigReader>) {
        let key = poll.key;
        let Some(result) = self.clone().poll(poll).await else {
            return;
        };
        let error = result.err();
        self.report_changed_references(&key, config.as_ref(), error.as_ref())
            .await;
        self.report_changed_leases(&key, error.as_ref()).await;
    }

    async fn report_panic(&self, job: JobKey, panic: Panic) {
        let targets = self.jobs.lock().targets(&job);
        for key in targets {
            let (query, panic) = (job.0, panic.clone());
            // Fails only while the decider is stopping.
            let _ = self
                .events
                .send(PollEvent::Panicked { key, query, panic })
                .await;
        }
    }

    /// Polls a query whenever its event source reports a change.
    async fn follow(self: Arc<Self>, key: JobKey, stream: Stream) {
        let on_change = || {
            self.jobs.lock().poll_soon(key, self.clock.boottime());
            self.jobs_changed.notify_one();
        };
        let on_error = |error| self.report_push_failure(key, error);
        stream
            .follow(self.clock.as_ref(), &on_change, on_error)
            .await;
    }

    async fn report_push_failure(&self, job: JobKey, error: PollError) {
        let targets = self.jobs.lock().targets(&job);
        for key in targets {
            let error = error.clone();
            // Fails only while the decider is stopping.
            let _ = self.events.send(PollEvent::PushFailed { key, error }).await;
        }
    }

    /// Polls one query and sends the result to all its subscribers. Returns `None` if they have to be built again
    /// instead.
    async fn poll(self: Arc<Self>, poll: StartedPoll) -> Option<Result<Reading, PollError>> {
        let slot = Slot { poller: self, poll };
        let (poller, poll) = (&slot.poller, &slot.poll);
        let started = poller.clock.boottime();
        let (reading, traffic) = traffic::record(poller.query(poll.source.as_ref())).await;
        if poll.source.needs_rebuild() {
            let targets = poller.jobs.lock().targets(&poll.key);
            for target in targets {
                poller.report_change(target).await;
            }
            return None;
        }
        let at = poller.clock.boottime();
        let duration = at.since(started);
        poller.metrics.record_poll(duration, reading.is_ok());
        if let Err(error) = &reading
            && poller.report_rotation(&poll.key, error).await
        {
            return None;
        }
        let result = PollResult {
            reading,
            at,
            duration,
        };
        let receivers = poller.jobs.lock().store_result(poll, &result);
        poller.metrics.scaler_traffic.record(&receivers, &traffic);
        for receiver in receivers {
            let event = PollEvent::polled(receiver, poll.key.0, result.clone());
            // Fails only while the decider is stopping.
            let _ = poller.events.send(event).await;
        }
        Some(result.reading)
    }

    async fn query(&self, source: &dyn PolledTrigger) -> Result<Reading, PollError> {
        let timeout = self.limits.timeout;
        let call = PollCall {
            wall: self.clock.wall(),
            timeout,
        };
        // Triggers apply the timeout themselves. This one is for triggers that do not.
        let hard_timeout = timeout + Duration::from_secs(1);
        within("event source", hard_timeout, source.poll(call)).await
    }

    /// Reports the targets of a query whose Secrets or ConfigMaps have changed, for example because a password was
    /// rotated. `error` is that of the last poll.
    async fn report_changed_references(
        &self,
        key: &JobKey,
        config: &dyn ConfigReader,
        error: Option<&PollError>,
    ) {
        let max_age = match error {
            Some(PollError::Login { .. } | PollError::Refused { .. } | PollError::Tls { .. }) => {
                CONFIG_MAX_AGE_AFTER_REFUSAL
            }
            _ => CONFIG_MAX_AGE,
        };
        let references = self.jobs.lock().references(key);
        for (target, used) in references {
            for (object, digest) in &used.objects {
                let digests = &self.config_digests;
                if digests.has_changed(config, object, *digest, max_age).await {
                    self.report_change(target).await;
                    break;
                }
            }
        }
    }

    /// Returns whether a query has stopped working because a secret store has newer credentials. Its triggers are then
    /// built and polled again, and the failure does not count.
    async fn report_rotation(&self, key: &JobKey, error: &PollError) -> bool {
        if !self.jobs.lock().take_success(key) {
            return false;
        }
        let checking = self.report_changed_leases(key, Some(error));
        tokio::time::timeout(ROTATION_TIMEOUT, checking)
            .await
            .unwrap_or(false)
    }

    /// Reports the targets of a query whose secret stores have changed, and returns whether there are any.
    async fn report_changed_leases(&self, key: &JobKey, error: Option<&PollError>) -> bool {
        let references = self.jobs.lock().references(key);
        let checks = references.into_iter().map(|(target, used)| async move {
            let has_changed = used.has_store_changed(error).await;
            if has_changed {
                self.report_change(target).await;
            }
            has_changed
        });
        futures::future::join_all(checks).await.contains(&true)
    }

    async fn report_change(&self, key: ObjectKey) {
        // Fails only while the decider is stopping.
        let _ = self.events.send(PollEvent::ReferencesChanged { key }).await;
    }
}

/// Frees the slot of a poll, even if the trigger panics.
struct Slot {
    poller: Arc<Poller>,
    poll: StartedPoll,
}

impl Drop for Slot {
    fn drop(&mut self) {
        let now = self.poller.clock.boottime();
        self.poller.jobs.lock().finish(&self.poll, now);
        self.poller.jobs_changed.notify_one();
    }
}

fn gauge_value(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

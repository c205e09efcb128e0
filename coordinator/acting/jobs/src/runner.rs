//! The rounds of one ScaledJob.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use neap_answers::jobs::{JobRound, JobStart};
use neap_api::condition::reason;
use neap_api::{ScaledJob, annotations, keys, validate};
use neap_cluster::ApiError;
use neap_engine::jobs::JobDecision;
use neap_kube_access::WatchedScaledJob;
use neap_metrics::JobPoll;
use neap_poller::{PollResult, StreamNews, Subscription, push_failed_event};
use neap_tasks::{Panic, isolate_future};
use neap_units::ObjectKey;
use neap_units::clock::BootTime;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::sync::{Semaphore, watch};

use crate::comparison::KedaObserver;
use crate::context::JobContext;
use crate::job::{self, Job, jobs_path};
use crate::new_job::{last_number, new_job, recorded_number};
use crate::pod_metrics::PodMetrics;
use crate::status::{NotReady, Report, publish_event};
use crate::triggers::{Poll, Triggers};
use crate::{cleanup, provisioning, strategy};

/// Time after which the credentials of the triggers are read again.
const CREDENTIALS_MAX_AGE: Duration = Duration::from_secs(45);

/// Minimum time between the start of a round and one that an event source asks for. It is the shortest
/// `pollingInterval`.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which Jobs that wait for nodes are checked.
const PROVISIONING_INTERVAL: Duration = Duration::from_secs(5);

/// Time after which a decision is outdated, and the remaining Jobs need a new one.
const MAX_CREATION_TIME: Duration = Duration::from_secs(30);

/// Time between attempts to report a panic, if that panics too.
const PANIC_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum number of finished Jobs that one round deletes.
const MAX_DELETIONS: usize = 1_000;

/// Number of failed creations in a row from which they count for the alert, as the writes of replicas do.
const PERSISTENT_FAILURES: u32 = 5;

pub(crate) struct Runner {
    context: Arc<JobContext>,
    /// For the requests of the namespace to the API server.
    slots: Arc<Semaphore>,
    key: ObjectKey,
    object: watch::Receiver<Arc<WatchedScaledJob>>,
    triggers: Triggers,
    /// When the triggers have to be built again.
    triggers_expire: BootTime,
    /// When the next round is due, or the current one was.
    due: BootTime,
    subscription: Subscription,
    news: Arc<StreamNews>,
    stream_failure: watch::Receiver<String>,
    pod_metrics: PodMetrics,
    /// From when a reported change starts the next round. `None` if it has to wait until that is due.
    earliest_round: Option<BootTime>,
    /// Number of the last Job that is known to have been created.
    last_number: u64,
    /// Number of creations that have failed in a row.
    failed_creations: u32,
    /// Whether Jobs may be suspended until they have nodes. Only a list shows that none is.
    has_waiting_jobs: bool,
    /// Whether the next round may follow the last one sooner than the interval: after an edit, or one of another leader.
    may_be_early: bool,
    /// The panic that makes the ScaledJob invalid until it is edited.
    panic: Option<Panic>,
    /// Whether KEDA runs the ScaledJob. Its Jobs, status, events and `keda_*` metrics are then KEDA's.
    is_observing: bool,
    observer: KedaObserver,
    last_start: Option<JobStart>,
    /// Whether it counts in `neap_scaled_jobs_without_signal`.
    lacks_signal: bool,
    /// Whether it counts in `neap_scaled_jobs_blocked`.
    is_blocked: bool,
}

impl Runner {
    pub(crate) fn new(
        context: Arc<JobContext>,
        slots: Arc<Semaphore>,
        key: ObjectKey,
        object: watch::Receiver<Arc<WatchedScaledJob>>,
    ) -> Self {
        let now = context.clock.boottime();
        let news = Arc::<StreamNews>::default();
        Self {
            subscription: Subscription::new(context.poller.clone(), distinct_key(&key)),
            pod_metrics: PodMetrics::new(context.clone(), distinct_key(&key)),
            context,
            slots,
            key,
            object,
            triggers: Triggers::default(),
            triggers_expire: now,
            due: now,
            stream_failure: news.failure.subscribe(),
            news,
            earliest_round: None,
            last_number: 0,
            failed_creations: 0,
            has_waiting_jobs: true,
            may_be_early: true,
            panic: None,
            is_observing: false,
            observer: KedaObserver::default(),
            last_start: None,
            lacks_signal: false,
            is_blocked: false,
        }
    }

    /// Like [`step`](Self::step), but a panic makes the ScaledJob invalid.
    pub(crate) async fn step_isolated(&mut self) -> BootTime {
        let stepped = isolate_future("ScaledJob", self.step()).await;
        stepped.unwrap_or_else(|panic| self.on_panic(panic))
    }

    /// Discards the triggers, and returns when the round that reports the panic is due.
    fn on_panic(&mut self, panic: Panic) -> BootTime {
        self.triggers = Triggers::default();
        self.stop_watching();
        self.publish_metrics(&[], Duration::ZERO);
        self.earliest_round = None;
        self.due = self.context.clock.boottime();
        if self.panic.replace(panic).is_some() {
            self.due = self.due + PANIC_INTERVAL;
        }
        self.due
    }

    /// Waits until an event source has reported a change. Meanwhile, it reports streams that fail.
    pub(crate) async fn wait_for_push(&mut self) {
        let clock = &self.context.clock;
        loop {
            let pushed = async {
                clock.sleep_until(self.earliest_round?).await;
                self.news.changed.notified().await;
                Some(clock.boottime())
            };
            tokio::select! {
                Some(now) = pushed => {
                    self.due = self.due.min(now);
                    return;
                }
                Ok(()) = self.stream_failure.changed(), if !self.is_observing => {
                    // The stream's error does not name its server, but it breaks with the polls.
                    if self.context.auth.cache.has_stopped_member(&self.key.namespace) {
                        continue;
                    }
                    let uid = self.object.borrow().object.metadata.uid.clone();
                    let reason = self.stream_failure.borrow().clone();
                    let event = push_failed_event(self.key.clone(), uid.unwrap_or_default(), &reason);
                    publish_event(&self.context, event);
                }
                else => std::future::pending().await,
            }
        }
    }

    /// Does what is due, and returns when to continue.
    pub(crate) async fn step(&mut self) -> BootTime {
        let now = self.context.clock.boottime();
        let watched = {
            let watched = self.object.borrow_and_update();
            if watched.has_changed() {
                (self.due, self.triggers_expire) = (now, now);
                (self.may_be_early, self.panic) = (true, None);
                self.observer = KedaObserver::default();
            }
            watched.clone()
        };
        let seconds = watched
            .object
            .spec
            .polling_interval
            .map(|seconds| seconds.max(1).unsigned_abs());
        let default = self
            .context
            .polling
            .for_scaled_job(&watched.object.spec.triggers);
        let interval = seconds.map_or(default, |seconds| Duration::from_secs(seconds.into()));
        let mut report = Report::new(self.context.clone(), self.key.clone(), &watched.object);
        let is_observing = self.context.is_left_to_keda(&self.key.namespace);
        if is_observing != self.is_observing {
            (self.is_observing, self.due, self.may_be_early) = (is_observing, now, true);
            (self.observer, self.last_start) = (KedaObserver::default(), None);
            self.context.metrics.compat.forget_scaled_job(&self.key);
            self.set_lacks_signal(false);
            self.set_blocked(false);
        }
        if now >= self.due {
            let mut next_round = interval;
            let pause = self.pause(&watched.object);
            report.set_paused(pause.as_deref());
            self.earliest_round = None;
            if pause.is_none() {
                let outcome = self.scale(&watched, &mut next_round, &mut report).await;
                if outcome.is_err() {
                    self.observer = KedaObserver::default();
                }
                if matches!(outcome, Err(NotReady::Invalid(_))) {
                    self.set_lacks_signal(true);
                    self.set_blocked(false);
                } else if matches!(outcome, Err(NotReady::Request(..))) && report.round.is_none() {
                    // The round has ended before it could create Jobs, as after a failed list.
                    self.set_blocked(!is_observing);
                }
                report.set_ready(outcome);
            } else {
                // In KEDA, a paused ScaledJob is ready, and has no metrics of its triggers.
                report.set_ready(Ok(()));
                self.set_lacks_signal(false);
                self.set_blocked(false);
                self.publish_metrics(&[], Duration::ZERO);
                self.stop_watching();
            }
            report.show(is_observing);
            // Where an early round is safe, it moves to the poll that others with the same query get.
            let shared = self.earliest_round.and_then(|earliest| {
                self.subscription
                    .next_shared_poll(earliest.max(self.context.clock.boottime()))
            });
            self.due = shared.unwrap_or(now + next_round);
        }
        // This also runs beside KEDA, which would never start the Jobs that Neap has suspended.
        if self.has_waiting_jobs {
            self.start_provisioned_jobs(&mut report).await;
        }
        if !is_observing {
            report.publish().await;
        }
        if self.has_waiting_jobs {
            self.due.min(now + PROVISIONING_INTERVAL)
        } else {
            self.due
        }
    }

    /// Returns why no Jobs may be created.
    fn pause(&self, object: &ScaledJob) -> Option<Arc<str>> {
        let own = object.is_paused().then(|| "ScaledJob is paused".into());
        // `neap pause` does not stop KEDA.
        own.or_else(|| {
            self.context
                .pause_in(&self.key.namespace)
                .filter(|_| !self.is_observing)
        })
    }

    fn set_blocked(&mut self, is_blocked: bool) {
        let change = i64::from(is_blocked) - i64::from(self.is_blocked);
        self.context.metrics.scaled_jobs_blocked.inc_by(change);
        self.is_blocked = is_blocked;
    }

    fn set_lacks_signal(&mut self, lacks_signal: bool) {
        let lacks_signal = lacks_signal && !self.is_observing;
        let change = i64::from(lacks_signal) - i64::from(self.lacks_signal);
        self.context
            .metrics
            .scaled_jobs_without_signal
            .inc_by(change);
        self.lacks_signal = lacks_signal;
    }

    /// Runs one round. It changes `interval`, the time from its start to the next one, to what running Jobs need to take
    /// their messages.
    async fn scale(
        &mut self,
        watched: &WatchedScaledJob,
        interval: &mut Duration,
        report: &mut Report,
    ) -> Result<(), NotReady> {
        let (object, started) = (&watched.object, self.context.clock.boottime());
        let built = self.build_triggers(watched).await;
        if !self.is_observing && (built.is_err() || !self.triggers.errors.is_empty()) {
            self.context
                .metrics
                .compat
                .record_invalid_scaled_job(&self.key, built.is_ok());
        }
        built.inspect_err(|_| self.stop_watching())?;
        let mut jobs: Vec<Job> = self.list(&jobs_path(&self.key.namespace)).await?;
        self.last_number = self.last_number.max(last_number(object, &jobs));
        self.has_waiting_jobs = jobs
            .iter()
            .any(|job| job.metadata.annotations.provisioning_class.is_some());
        if !self.is_observing {
            self.delete_replaced(object, &mut jobs, report).await?;
        }
        let subtracts_running_jobs = strategy::subtracts_running_jobs(&object.spec);
        let has_running_jobs = jobs.iter().any(Job::is_running);
        let may_be_early = std::mem::take(&mut self.may_be_early) && !self.is_observing;
        // A Job that has just started may not have taken its message yet, and must not get a second one for it.
        let too_early_by = (may_be_early && !subtracts_running_jobs)
            .then(|| strategy::time_to_take_messages(&jobs, *interval, self.context.clock.wall()))
            .flatten();
        let pods = if has_running_jobs && !subtracts_running_jobs {
            self.list(&format!("/api/v1/namespaces/{}/pods", self.key.namespace))
                .await?
        } else {
            Vec::new()
        };

        let delay = self.context.clock.boottime().since(self.due);
        let polled = self.poll(*interval).await?;
        let mut polls = self
            .triggers
            .read(
                &self.context,
                &self.key.namespace,
                &polled,
                &self.pod_metrics,
            )
            .await;
        if self.triggers.are_outdated() {
            drop(polls);
            self.build_triggers(watched).await?;
            let polled = self.poll(*interval).await?;
            polls = self
                .triggers
                .read(
                    &self.context,
                    &self.key.namespace,
                    &polled,
                    &self.pod_metrics,
                )
                .await;
        }
        self.publish_metrics(&polls, delay);
        let readings: Vec<_> = polls
            .iter()
            .filter_map(|poll| poll.reading.clone().ok())
            .collect();
        let mut decision = strategy::decide(&object.spec, &readings, &jobs, &pods);
        let waits_for_newest = too_early_by.is_some() && decision.create > 0;
        if let Some(left) = too_early_by {
            (decision.create, *interval) = (0, left);
        }
        report.set_activity(decision.active, &polls);
        let (failed, last_failure) = job::failures(&jobs);
        let template = json!(object.spec.job_target_ref.template);
        let service_account = template["spec"]["serviceAccountName"].as_str();
        let round = report.round.insert(JobRound {
            at: self.context.clock.wall(),
            triggers: polls.iter().map(Poll::named_reading).collect(),
            sleeping_source: (polls.iter())
                .find_map(|poll| Some(poll.sleeping_source.as_ref()?.to_string())),
            decision,
            needed: strategy::needed(&object.spec, &readings),
            running: jobs.iter().map(|job| i64::from(job.is_running())).sum(),
            created: 0,
            pending: strategy::pending(&object.spec, &jobs, &pods),
            failed,
            last_failure,
            stuck: job::stuck(&jobs, service_account, self.context.clock.wall()),
            waits_for_newest,
            last_start: self.last_start,
            comparison: None,
        });
        let mut errors = self.triggers.errors.clone();
        let failures = polls.into_iter().filter_map(|poll| poll.reading.err());
        errors.extend(failures.map(|(message, _)| message));
        self.set_lacks_signal(!errors.is_empty());
        if self.is_observing {
            self.check_triggers(errors, !readings.is_empty())?;
            round.comparison = Some(self.observer.compare(object, &jobs, round, started));
            return Ok(());
        }

        let created = self.create(object, decision, report).await;
        if decision.create > 0 && !subtracts_running_jobs {
            // A late lease or a slow server may have held up the round. The new Jobs need the whole interval.
            *interval += self.context.clock.boottime().since(started);
        }
        // A quota may refuse new Jobs until finished ones are deleted.
        let deleted = self.delete_history(object, &jobs).await;
        created.and(deleted)?;
        self.check_triggers(errors, !readings.is_empty())?;
        // An early round could find the message of a Job that has just started, and create another one for it.
        let is_idle = !has_running_jobs && decision.create == 0;
        if is_idle || subtracts_running_jobs {
            self.earliest_round = Some(self.due + MIN_INTERVAL);
        }
        Ok(())
    }

    /// Fails if there are `errors`. The next round then builds the triggers again, because the credentials may have changed.
    fn check_triggers(&mut self, errors: Vec<String>, has_readings: bool) -> Result<(), NotReady> {
        if errors.is_empty() {
            return Ok(());
        }
        self.triggers_expire = self.due;
        Err(if has_readings {
            NotReady::SomeTriggersFail(errors)
        } else {
            NotReady::AllTriggersFail(errors)
        })
    }

    async fn poll(&mut self, interval: Duration) -> Result<BTreeMap<usize, PollResult>, NotReady> {
        let specs = self.triggers.poll_specs(interval, &self.news);
        let polled = self.subscription.poll(&specs).await;
        polled.map_err(|panic| {
            self.on_panic(panic.clone());
            invalid_after(&panic)
        })
    }

    async fn build_triggers(&mut self, watched: &WatchedScaledJob) -> Result<(), NotReady> {
        if let Some(panic) = &self.panic {
            return Err(invalid_after(panic));
        }
        let now = self.context.clock.boottime();
        if now < self.triggers_expire && !self.triggers.are_outdated() {
            return Ok(());
        }
        let errors = match &watched.error {
            Some(error) => vec![error.clone()],
            None => validate::scaled_job(&watched.object)
                .iter()
                .map(ToString::to_string)
                .collect(),
        };
        if !errors.is_empty() {
            return Err(NotReady::Invalid(errors));
        }
        self.triggers.rebuild(&self.context, &watched.object).await;
        if self.triggers.valid.is_empty() {
            return Err(NotReady::Invalid(self.triggers.errors.clone()));
        }
        self.triggers_expire = now + CREDENTIALS_MAX_AGE;
        Ok(())
    }

    /// Lists the Jobs or the pods of the ScaledJob.
    async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, NotReady> {
        let _slot = self.slots.acquire().await;
        let listed = self
            .context
            .api
            .list(path, (keys::SCALED_JOB_NAME, &self.key.name))
            .await;
        listed.map_err(|error| {
            NotReady::Request(
                reason::JOB_LIST_FAILED,
                format!("No Jobs are created, because the existing ones are unknown: {error}"),
            )
        })
    }

    async fn create(
        &mut self,
        object: &ScaledJob,
        decision: JobDecision,
        report: &mut Report,
    ) -> Result<(), NotReady> {
        let (first, deadline) = (
            self.last_number,
            self.context.clock.boottime() + MAX_CREATION_TIME,
        );
        let mut result = Ok(());
        for _ in 0..decision.create {
            let _slot = self.slots.acquire().await;
            let has_changed = self.object.has_changed().unwrap_or(true)
                || self.context.is_left_to_keda(&self.key.namespace);
            if has_changed
                || self.pause(object).is_some()
                || self.context.clock.boottime() > deadline
            {
                break;
            }
            let number = self.last_number.saturating_add(1);
            let mut job = new_job(object, number);
            provisioning::suspend_if_group(&self.context, object, number, &mut job);
            self.has_waiting_jobs |= job["spec"]["suspend"] == true;
            // The Job may exist despite an error. The next list shows that; until then, no later number is used.
            if let Err(error) = self
                .context
                .api
                .create(&jobs_path(&self.key.namespace), job)
                .await
            {
                self.failed_creations += 1;
                if self.failed_creations >= PERSISTENT_FAILURES {
                    self.context.metrics.scale_writes_failing.inc();
                }
                result = Err(NotReady::Request(
                    reason::KEDA_JOB_CREATE_FAILED,
                    format!("Failed to create a Job: {error}"),
                ));
                break;
            }
            (self.last_number, self.failed_creations) = (number, 0);
            if let Some(round) = &mut report.round {
                round.created += 1;
                round.last_start = Some(JobStart {
                    at: round.at,
                    jobs: round.created,
                    queue: decision.scale_to,
                });
                self.last_start = round.last_start;
            }
        }
        self.set_blocked(result.is_err() && self.last_number == first);
        if self.last_number > first {
            let JobDecision {
                scale_to,
                max_scale,
                ..
            } = decision;
            let count = self.last_number - first;
            report.add_event(
                "KEDAJobsCreated",
                format!("Created {count} jobs: a queue of {scale_to} needs {max_scale}"),
            );
        }
        result
    }

    async fn delete_replaced(
        &self,
        object: &ScaledJob,
        jobs: &mut Vec<Job>,
        report: &mut Report,
    ) -> Result<(), NotReady> {
        let replaced: Vec<_> = jobs
            .iter()
            .filter(|job| cleanup::is_replaced(object, job))
            .collect();
        if replaced.is_empty() {
            return Ok(());
        }
        let (count, in_foreground) = (
            replaced.len(),
            cleanup::replaces_in_foreground(&object.spec),
        );
        let note = |verb: &str| {
            let of_keda = "jobs owned by the previous version of the scaledJob";
            format!("{verb} {count} {of_keda}: {verb} {count} jobs of previous generations")
        };
        report.add_event("ScaledJobRolloutCleanupStarted", note("Deleting"));
        let deleted = self.delete(object, &replaced, in_foreground).await;
        deleted.map_err(|error| {
            NotReady::Request(reason::SCALED_JOB_ROLLOUT_CLEANUP_FAILED, error.to_string())
        })?;
        report.add_event("ScaledJobRolloutCleanupCompleted", note("Deleted"));
        jobs.retain(|job| in_foreground || !cleanup::is_replaced(object, job));
        Ok(())
    }

    async fn delete_history(&self, object: &ScaledJob, jobs: &[Job]) -> Result<(), NotReady> {
        let mut finished = cleanup::beyond_history(&object.spec, jobs);
        finished.truncate(MAX_DELETIONS);
        let deleted = self.delete(object, &finished, false).await;
        deleted.map_err(|error| NotReady::Request(reason::JOB_CLEANUP_FAILED, error.to_string()))
    }

    /// Records the last number, which only these Jobs may show, and deletes them.
    async fn delete(
        &self,
        object: &ScaledJob,
        jobs: &[&Job],
        in_foreground: bool,
    ) -> Result<(), ApiError> {
        if self.last_number > recorded_number(object) {
            let patch = json!({"metadata": {"annotations": {annotations::LAST_JOB_NUMBER.key: self.last_number.to_string()}}});
            self.context
                .api
                .patch(&neap_control::object_path::<ScaledJob>(&self.key), patch)
                .await?;
        }
        let policy = if in_foreground {
            "Foreground"
        } else {
            "Background"
        };
        for job in jobs {
            let _slot = self.slots.acquire().await;
            let path = format!(
                "{}/{}?propagationPolicy={policy}",
                jobs_path(&self.key.namespace),
                job.metadata.name
            );
            self.context.api.delete(&path).await?;
        }
        Ok(())
    }

    async fn start_provisioned_jobs(&mut self, report: &mut Report) {
        let (context, namespace) = (&*self.context, &*self.key.namespace);
        // It is tried again, and the next round reports a failed list.
        let Ok(jobs) = self.list::<Job>(&jobs_path(namespace)).await else {
            return;
        };
        let mut last_outcome = None;
        self.has_waiting_jobs = false;
        for job in &jobs {
            let Some(class) = &job.metadata.annotations.provisioning_class else {
                continue;
            };
            let _slot = self.slots.acquire().await;
            let request = provisioning::Request {
                context,
                namespace,
                job,
                class,
            };
            let outcome = request.advance().await.unwrap_or_else(|error| {
                tracing::warn!(namespace, job = job.metadata.name, %error, "cannot request room for a Job; retrying");
                None
            });
            self.has_waiting_jobs |= outcome.is_none();
            last_outcome = outcome.or(last_outcome);
        }
        if let Some(outcome) = last_outcome {
            let event = if outcome.status == "True" {
                "Provisioned"
            } else {
                "ProvisioningFailed"
            };
            report.set_condition(outcome, event);
        }
    }

    /// Closes the streams of event sources, and lets the agents stop reading pods.
    fn stop_watching(&self) {
        self.subscription.close();
        self.pod_metrics.close();
    }

    fn publish_metrics(&self, polls: &[Poll<'_>], delay: Duration) {
        if self.is_observing {
            return;
        }
        let polls = polls.iter().map(|poll| JobPoll {
            trigger: poll.trigger,
            reading: poll
                .reading
                .as_ref()
                .ok()
                .map(|reading| (reading.queue_length, reading.active)),
            duration: poll.duration,
        });
        self.context
            .metrics
            .compat
            .publish_scaled_job(&self.key, polls, delay);
    }
}

/// Returns a key for a ScaledJob that no ScaledObject can have.
fn distinct_key(key: &ObjectKey) -> ObjectKey {
    ObjectKey::new(key.namespace.clone(), format!("scaledjob/{}", key.name))
}

fn invalid_after(panic: &Panic) -> NotReady {
    let error = format!("{panic}; edit the spec to start the ScaledJob again");
    NotReady::Invalid(vec![error])
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.set_lacks_signal(false);
        self.set_blocked(false);
        self.context.rows.set_outcome(&self.key, None);
        self.context.metrics.compat.forget_scaled_job(&self.key);
    }
}

//! The decider's event loop and the state that it owns.

#[cfg(test)]
mod compilation_test;
#[cfg(test)]
mod evaluation_test;
#[cfg(test)]
pub(super) mod isolation_test;
#[cfg(test)]
mod leadership_formats_test;
#[cfg(test)]
pub(super) mod leadership_test;
#[cfg(test)]
mod readings_test;
#[cfg(test)]
mod usage_reads_test;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use neap_api::ScaledObject;
use neap_cluster::{
    ChangeReceiver, ClusterCache, FairQueue, PodUsage, Scaler, UsageError, UsageReader,
};
use neap_consensus::{Consensus, Leadership};
use neap_engine::Settings;
use neap_reporting::metrics::Metrics;
use neap_reporting::{DecisionLog, StatusReporter};
use neap_signals::{SamplingPlan, SignalStore};
use neap_tasks::{Panic, isolate_future};
use neap_triggers::TriggerContext;
use neap_units::ObjectKey;
use neap_units::clock::{BootTime, Clock};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::cleanup::Cleanup;
use super::decision_clock::LogOpenTime;
use super::decision_table::DecisionTable;
use super::evaluation_schedule::EvaluationSchedule;
use super::leadership::LeaderTerm;
use super::mass_scale_down::SourceActivity;
use super::polling_intervals::PollingDefaults;
use super::references::References;
use super::scale_client::ScaleClient;
use super::scale_writes::FinishedWrite;
use super::signal_requests::SignalRequests;
use super::target::Target;
use super::usage_reads::USAGE_READ_SLOTS;
use crate::poll::{AuthContext, AuthError, PollEvent, Poller};

/// What a [`Decider`] works with.
pub struct DeciderParts {
    /// Kubernetes objects.
    pub cache: Arc<ClusterCache>,
    /// Signals from the agents.
    pub store: Arc<SignalStore>,
    /// Reads the usage of pods that no agent measures. `None` without a cluster.
    pub usage: Option<Arc<dyn UsageReader>>,
    /// Polls event sources.
    pub poller: Arc<Poller>,
    /// Results of the poller.
    pub poll_events: mpsc::Receiver<PollEvent>,
    /// The replicated log.
    pub consensus: Consensus,
    /// The committed decision state.
    pub table: DecisionTable,
    /// Writes the scale subresource.
    pub scaler: Arc<dyn Scaler>,
    /// Publishes status and events.
    pub status_reporter: Arc<StatusReporter>,
    /// The latest decisions, as shown by `neap explain`.
    pub decision_log: Arc<DecisionLog>,
    /// Metrics.
    pub metrics: Arc<Metrics>,
    /// Reads TriggerAuthentications, Secrets and ConfigMaps.
    pub auth: AuthContext,
    /// Boot time and wall clock.
    pub clock: Arc<dyn Clock>,
    /// When this process opened the log.
    pub log_opened: LogOpenTime,
    /// Settings.
    pub settings: DeciderSettings,
}

/// Minimum time between two evaluations for which only the usage of pods has changed. It is averaged over many seconds, and
/// each node of a target reports it once a second.
const USAGE_INTERVAL: Duration = Duration::from_millis(500);

/// From this number of targets on, that time is twice as long.
const MANY_TARGETS: usize = 5_000;

/// Settings of the decider.
#[derive(Debug, Clone)]
pub struct DeciderSettings {
    /// Settings of the engine: the flags of the HPA controller, and Neap's own.
    pub engine: Settings,
    /// Intervals for objects without `pollingInterval`.
    pub polling: PollingDefaults,
    /// Minimum time between two evaluations of a target. Changes within it are evaluated together.
    pub coalesce: Duration,
    /// Interval at which changed decision state is committed if no scale write needs it earlier.
    pub commit_interval: Duration,
    /// Maximum time between two log entries. Each entry carries the decision time.
    pub time_commit_interval: Duration,
}

impl Default for DeciderSettings {
    fn default() -> Self {
        Self {
            engine: Settings::default(),
            polling: PollingDefaults::default(),
            coalesce: Duration::from_millis(20),
            commit_interval: Duration::from_secs(1),
            time_commit_interval: Duration::from_secs(10),
        }
    }
}

/// Result of a task that the decider spawned.
pub(super) enum TaskResult {
    /// The references of a target's triggers were read. `compile_id` is [`Target::compile_id`] at the
    /// start of the task, and `object` has the triggers.
    ReferencesRead {
        key: ObjectKey,
        compile_id: u64,
        object: Arc<ScaledObject>,
        result: Result<References, AuthError>,
    },
    /// It is time to read the references again.
    RetryReferences { key: ObjectKey, compile_id: u64 },
    /// A scale write ended.
    WriteFinished(Box<FinishedWrite>),
    /// A read of `metrics.k8s.io` ended.
    UsageRead {
        key: ObjectKey,
        result: Result<Vec<PodUsage>, UsageError>,
    },
    /// A cleanup ended.
    CleanupFinished {
        key: ObjectKey,
        cleanup: Cleanup,
        result: Result<(), String>,
    },
}

impl TaskResult {
    fn key(&self) -> &ObjectKey {
        match self {
            Self::ReferencesRead { key, .. }
            | Self::RetryReferences { key, .. }
            | Self::UsageRead { key, .. }
            | Self::CleanupFinished { key, .. } => key,
            Self::WriteFinished(write) => &write.key,
        }
    }
}

/// Decides the replicas of all targets. See [`Decider::run`].
pub struct Decider {
    pub(super) parts: DeciderParts,
    pub(super) trigger_context: TriggerContext,
    /// Boxed, because a target is large and up to half of the map is empty.
    pub(super) targets: HashMap<ObjectKey, Box<Target>>,
    pub(super) schedule: EvaluationSchedule,
    /// Targets whose decision state differs from the committed one.
    pub(super) uncommitted: BTreeSet<ObjectKey>,
    /// Records to delete from the log, each with the UID of its ScaledObject if that is known.
    pub(super) removed_records: BTreeMap<ObjectKey, Option<String>>,
    /// When to delete the records that have no ScaledObject. Set once per leader term.
    pub(super) orphan_removal_at: Option<BootTime>,
    /// Earliest time of the next commit, if no scale write needs it before.
    pub(super) next_commit: BootTime,
    /// The time from which [`DeciderSettings::time_commit_interval`] counts.
    pub(super) last_commit: BootTime,
    /// Set while this replica leads.
    pub(super) leader_term: Option<LeaderTerm>,
    /// A leader without a lease checks for one again at this time.
    pub(super) next_lease_check: BootTime,
    /// Whether every kind of object has been listed. Before that, the owner of a target may be unknown.
    pub(super) cache_synced: bool,
    /// Whether the entries that were on the local disk at startup have been applied.
    pub(super) log_replayed: bool,
    pub(super) scale_client: ScaleClient,
    /// Number of scale writes that were sent. It is the id of the last one.
    pub(super) writes_sent: u64,
    pub(super) source_activity: SourceActivity,
    pub(super) signal_requests: SignalRequests,
    /// The targets that wait to read `metrics.k8s.io`, by namespace.
    pub(super) usage_reads: FairQueue<Arc<str>, ObjectKey>,
    pub(super) task_results: mpsc::Sender<TaskResult>,
    pub(super) task_results_rx: mpsc::Receiver<TaskResult>,
    pub(super) tasks: TaskTracker,
    pub(super) stop: CancellationToken,
}

/// Capacity of the channel for task results. When it is full, the tasks wait.
const TASK_RESULTS: usize = 1_024;
/// Sleep time when nothing is scheduled.
const IDLE_SLEEP: Duration = Duration::from_secs(3_600);

impl Decider {
    /// Creates a decider. It does nothing until [`run`](Self::run).
    pub fn new(
        parts: DeciderParts,
        trigger_context: TriggerContext,
        stop: CancellationToken,
    ) -> Self {
        let (task_results, task_results_rx) = mpsc::channel(TASK_RESULTS);
        let now = parts.clock.boottime();
        let scale_client = ScaleClient::new(
            parts.scaler.clone(),
            parts.consensus.clone(),
            parts.clock.clone(),
        );
        Self {
            parts,
            trigger_context,
            targets: HashMap::new(),
            schedule: EvaluationSchedule::default(),
            uncommitted: BTreeSet::new(),
            removed_records: BTreeMap::new(),
            orphan_removal_at: None,
            next_commit: now,
            last_commit: now,
            leader_term: None,
            next_lease_check: now,
            cache_synced: false,
            log_replayed: false,
            scale_client,
            writes_sent: 0,
            source_activity: SourceActivity::default(),
            signal_requests: SignalRequests::default(),
            usage_reads: FairQueue::new(USAGE_READ_SLOTS),
            task_results,
            task_results_rx,
            tasks: TaskTracker::new(),
            stop,
        }
    }

    /// Returns the signals that the agents have to report. Every replica publishes the same ones.
    pub fn signal_requests(&self) -> Arc<SamplingPlan> {
        self.signal_requests.published()
    }

    /// Runs until stopped. Every replica keeps its targets up to date. Only the leader evaluates them.
    pub async fn run(mut self) {
        let mut changes = self.parts.cache.subscribe();
        let mut sync_status = self.parts.cache.sync_status();
        let mut leadership = self.parts.consensus.leadership();
        // Processes the current leadership first.
        leadership.mark_changed();
        let stop = self.stop.clone();
        loop {
            let wakeup = self.next_wakeup();
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                changed = leadership.changed() => match changed {
                    Ok(()) => {
                        let current = leadership.borrow_and_update().clone();
                        self.on_leadership_change(&current);
                    }
                    // Consensus has stopped for good. The service ends the process.
                    Err(_) => break,
                },
                Some(result) = self.task_results_rx.recv() => self.on_task_result(result),
                batch = changes.recv() => self.on_cluster_changes(batch),
                Some(event) = self.parts.poll_events.recv() => self.on_poll_event(event),
                () = self.parts.store.changed_targets().wait() => self.on_signal_changes(),
                Ok(()) = sync_status.changed(), if !self.cache_synced => {}
                () = self.parts.clock.sleep_until(wakeup) => {}
            }
            // Checked before the pending changes are processed, so that these include every listed object.
            let is_newly_synced = !self.cache_synced && self.parts.cache.is_synced();
            self.cache_synced |= is_newly_synced;
            self.process_pending(&mut changes, &mut leadership);
            if is_newly_synced {
                self.compile_after_listing();
            }
            self.signal_requests.publish();
            if self.cache_synced {
                self.remove_orphaned_records();
                self.evaluate_due_targets().await;
            }
        }
        // Closes the channel first: a task that waits for space in it would never end.
        self.task_results_rx.close();
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Processes everything that is already queued, so that one evaluation covers it.
    fn process_pending(
        &mut self,
        changes: &mut ChangeReceiver,
        leadership: &mut watch::Receiver<Leadership>,
    ) {
        if leadership.has_changed().unwrap_or(false) {
            let current = leadership.borrow_and_update().clone();
            self.on_leadership_change(&current);
        }
        let batch = changes.drain();
        self.on_cluster_changes(batch);
        while let Ok(result) = self.task_results_rx.try_recv() {
            self.on_task_result(result);
        }
        while let Ok(event) = self.parts.poll_events.try_recv() {
            self.on_poll_event(event);
        }
        self.on_signal_changes();
    }

    /// Returns when the event loop has to continue even if no event arrives.
    fn next_wakeup(&mut self) -> BootTime {
        let idle_until = self.parts.clock.boottime() + IDLE_SLEEP;
        if self.leader_term.is_none() || !self.cache_synced {
            return idle_until;
        }
        let next_evaluation = self.schedule.next_due().unwrap_or(idle_until);
        let next_commit = if self.has_uncommitted_changes() {
            self.next_commit
        } else {
            idle_until
        };
        next_evaluation
            .min(next_commit)
            .min(self.last_commit + self.parts.settings.time_commit_interval)
            // Without a lease, nothing can be evaluated or committed.
            .max(self.next_lease_check)
    }

    /// Runs `work` in a task until it is cancelled. `result` converts its output or its panic for the event loop, so that no
    /// target waits for a task that has died.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        task: &'static str,
        cancelled: CancellationToken,
        work: impl Future<Output = T> + Send + 'static,
        result: impl FnOnce(Result<T, Panic>) -> TaskResult + Send + 'static,
    ) {
        let (work, results) = (isolate_future(task, work), self.task_results.clone());
        self.tasks
            .spawn(cancelled.run_until_cancelled_owned(async move {
                // Fails only while the decider is stopping.
                let _ = results.send(result(work.await)).await;
            }));
    }

    pub(super) fn on_task_result(&mut self, result: TaskResult) {
        let key = result.key().clone();
        let is_usage_read = matches!(result, TaskResult::UsageRead { .. });
        self.isolate_target("result of a task", &key, |decider| {
            decider.apply_task_result(result);
        });
        // Also after a panic, because other targets wait for the slot.
        if is_usage_read {
            self.end_usage_read(&key);
        }
    }

    fn apply_task_result(&mut self, result: TaskResult) {
        match result {
            TaskResult::ReferencesRead {
                key,
                compile_id,
                object,
                result,
            } => self.on_references_read(&key, compile_id, &object, result),
            TaskResult::RetryReferences { key, compile_id } => {
                self.retry_references(&key, compile_id);
            }
            TaskResult::WriteFinished(write) => self.on_write_finished(*write),
            TaskResult::UsageRead { key, result } => self.on_usage_read(&key, result),
            TaskResult::CleanupFinished {
                key,
                cleanup,
                result,
            } => self.on_cleanup_finished(&key, &cleanup, result),
        }
    }

    fn on_signal_changes(&mut self) {
        let usage_interval = if self.targets.len() < MANY_TARGETS {
            USAGE_INTERVAL
        } else {
            2 * USAGE_INTERVAL
        };
        for (key, signals) in self.parts.store.changed_targets().drain() {
            let interval = if signals.is_usage() {
                usage_interval
            } else {
                self.parts.settings.coalesce
            };
            self.schedule_evaluation_after(&key, interval);
        }
    }

    /// Schedules an evaluation because an input of the target changed: immediately, or
    /// [`DeciderSettings::coalesce`] after the previous evaluation.
    pub(super) fn schedule_evaluation(&mut self, key: &ObjectKey) {
        self.schedule_evaluation_after(key, self.parts.settings.coalesce);
    }

    /// Schedules an evaluation: immediately, or `interval` after the previous evaluation.
    fn schedule_evaluation_after(&mut self, key: &ObjectKey, interval: Duration) {
        let Some(target) = self.targets.get(key) else {
            return;
        };
        let now = self.parts.clock.boottime();
        let at = target
            .last_evaluated
            .map_or(now, |last| (last + interval).max(now));
        self.schedule.schedule_by(key, at);
    }
}

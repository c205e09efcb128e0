//! The decider's data about one target.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use neap_api::{Pause, ScaledObject, ScaledObjectStatus};
use neap_cluster::{
    Autoscaler, AutoscalerEntry, CapacityBounds, ClusterCache, EventRecord, EventSeverity, Owner,
    PodSpec, Selector, TargetInfo, TargetProblem, TargetState, is_older_version,
};
use neap_decision::{
    CompiledSpec, InvalidSpec, PollingDefaults, failure_interval, measures_requests,
};
use neap_engine::{DecisionState, Evaluation};
use neap_outcomes::Verdict;
use neap_poller::PollSpec;
use neap_signals::{PodNetwork, SamplingKind, SamplingRequest, Subscription, pod_sample};
use neap_triggers::BuiltTrigger;
use neap_units::clock::{BootTime, Clock};
use neap_units::{NodeName, ObjectKey, PodUid, TargetRef, Timestamp};
use tokio_util::sync::DropGuard;

use super::adapter_metric::AdapterMetric;
use super::api_usage::ApiUsage;
use super::busy_pods::Removals;
use super::cached_counts::CachedCount;
use super::companion::CompanionState;
use super::conflict_detector::ConflictDetector;
use super::decision_clock::{DecisionClock, boottime_of_wall};
use super::decision_table::TargetRecord;
use super::http_requests::listeners;
use super::mass_scale_down::TargetActivity;
use super::pod_work::{WorkSource, connection_requests};
use super::pods::PodView;
use super::polled_reading::PolledReading;
use super::queue_meters::{QueueMeters, source_for_goal};
use super::target_throttle::TargetThrottle;

/// The compiled spec of a ScaledObject.
#[derive(Debug, Clone)]
pub(super) enum SpecState {
    /// Not compiled yet.
    Pending,
    Ready(Arc<CompiledSpec>),
    /// The target is not scaled until the user corrects the object.
    Invalid(InvalidSpec),
}

/// What a compilation waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The first list of all kinds, or the workload. Without them, a valid object could seem invalid.
    Listing,
    /// An answer of the API server, or of a secret store.
    References,
}

/// How far the compilation of a spec has come.
#[derive(Debug, Default)]
pub(super) struct CompilationState {
    /// When an evaluation first found the spec pending.
    pub(super) pending_since: Option<BootTime>,
    /// Incremented with each compilation. Results of earlier compilations are dropped.
    pub(super) id: u64,
    /// What the last compilation waits for. Until then, the spec is the result of an earlier one.
    pub(super) awaited: Option<Awaited>,
    /// Whether the object has been edited since the spec was compiled.
    pub(super) is_edited: bool,
    /// Ends the task that reads the references, or waits until they have to be read again.
    pub(super) reference_task: Option<DropGuard>,
    /// Since when the API server has not answered the reads of the references.
    pub(super) unreadable_since: Option<BootTime>,
}

/// The attempts at a [cleanup](super::cleanup).
#[derive(Debug, Default)]
pub(super) struct CleanupState {
    /// Whether a cleanup is in progress.
    pub(super) in_progress: bool,
    /// Cancels the restoring of the original replicas when it is dropped.
    pub(super) restore: Option<DropGuard>,
    /// When the next cleanup may start.
    pub(super) next_at: Option<BootTime>,
    /// Number of cleanups that have failed in a row.
    pub(super) failures: u32,
    /// Why the last cleanup failed.
    pub(super) error: Option<String>,
}

/// The latest known scale: as observed, or as returned by a write.
#[derive(Debug, Clone)]
pub(super) struct ScaleView {
    pub(super) replicas: i32,
    pub(super) status_replicas: i32,
    pub(super) resource_version: Arc<str>,
}

/// A scale write that may or may not have been applied.
#[derive(Debug, Clone)]
pub(super) struct UnconfirmedWrite {
    pub(super) replicas: i32,
    /// The decision state that includes the change.
    pub(super) state: DecisionState,
    /// When it failed, or when this leader found it in the log.
    pub(super) since: BootTime,
}

/// A write is lost if a current scale does not show it after this time. That is well above the longest write plus the age
/// of a current watch, because an adopted HPA stays at zero if Neap takes its own write for a user's.
const WRITE_LOST_AFTER: Duration = Duration::from_secs(300);

/// Maximum number of unconfirmed writes that are remembered for a target. After a failure, the next write follows with a
/// growing delay, so there are fewer within the time in which a write may be applied.
const MAX_UNCONFIRMED_WRITES: usize = 8;

/// Returns whether and how annotations pause scaling, scaling down, and scaling up.
fn pauses(object: &ScaledObject) -> (Pause, bool, bool) {
    (
        object.pause(),
        object.pauses_scale_in(),
        object.pauses_scale_out(),
    )
}

/// One ScaledObject or HPA, the workload that it scales, and the decision state.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) key: ObjectKey,
    pub(super) object: Autoscaler,
    /// Since when this process knows that Neap owns the target of an HPA.
    pub(super) adopted_at: Option<BootTime>,
    pub(super) reference: TargetRef,
    /// Why the latest version of the object cannot be parsed.
    pub(super) parse_error: Option<Arc<str>>,
    pub(super) spec: SpecState,
    pub(super) compilation: CompilationState,
    /// The workload, if the cache has found it.
    pub(super) workload: Option<Arc<TargetInfo>>,
    /// Why the workload cannot be scaled.
    pub(super) problem: Option<Arc<TargetProblem>>,
    pub(super) scale: Option<ScaleView>,
    /// Who scales the workload. If it is not Neap, the target is evaluated but not scaled.
    pub(super) owner: Owner,
    pub(super) pods: Vec<PodView>,
    /// Whether `pods` has included all pods since the target was created or got another workload.
    pub(super) pods_listed: bool,
    /// The containers, requests and ports of the pods with which the spec was compiled.
    pub(super) pod_shape: Option<Arc<PodSpec>>,
    /// What the poller polls for the target.
    pub(super) polls: Vec<PollSpec>,
    /// For each polled trigger, its latest reading. `None` for other triggers and before the first poll.
    pub(super) polled: Vec<Option<PolledReading>>,
    pub(super) queue_meters: QueueMeters,
    /// For each `kubernetes-workload` trigger, the selector of the pods that it counts.
    pub(super) workload_selectors: Vec<Option<Selector>>,
    /// The counts of those with `useCachedMetrics`, by the index of the trigger.
    pub(super) cached_counts: BTreeMap<usize, CachedCount>,
    /// The pods whose signals cause an evaluation.
    watched_signals: HashMap<PodUid, Subscription>,
    /// Updated by evaluations. The log has the committed version.
    pub(super) state: DecisionState,
    /// The record in the log, if it is known.
    pub(super) committed: Option<TargetRecord>,
    pub(super) last_evaluated: Option<BootTime>,
    /// The activity of the triggers that poll metrics servers.
    pub(super) activity: TargetActivity,
    pub(super) throttle: TargetThrottle,
    pub(super) conflicts: ConflictDetector,
    /// Why Neap keeps the replicas although the last evaluation asked for fewer.
    pub(super) scale_down_held: Option<Arc<str>>,
    pub(super) removals: Removals,
    /// What the nodes of the cluster mean for the replicas.
    pub(super) capacity: Option<Arc<CapacityBounds>>,
    /// The values of `metrics.k8s.io`. `None` while agents measure all pods, and in followers.
    pub(super) api_usage: Option<Box<ApiUsage>>,
    /// The answers of adapters, by the index of the trigger. Empty in followers.
    pub(super) adapter_metrics: BTreeMap<usize, AdapterMetric>,
    /// Number of pods at the last evaluation whose node has no connected agent, unless `metrics.k8s.io` replaces it.
    pub(super) pods_without_agent: usize,
    /// Which pod could not be read at the last evaluation, and why.
    pub(super) unread_pods: Option<String>,
    /// Values of the triggers at the last evaluation, before they were divided by the replicas.
    pub(super) totals: Arc<[Option<f64>]>,
    /// The writes since the last successful one whose outcome is unknown. The latest is at the end.
    pub(super) unconfirmed_writes: VecDeque<UnconfirmedWrite>,
    pub(super) cleanup: CleanupState,
    pub(super) companion: CompanionState,
    /// The trigger without a value for which an HPA of KEDA was kept at the last evaluation, with the reason.
    pub(super) hpa_kept_for: Option<String>,
}

impl Target {
    pub(super) fn new(key: ObjectKey, entry: AutoscalerEntry) -> Self {
        Self {
            key,
            object: entry.object,
            adopted_at: None,
            reference: entry.target,
            parse_error: entry.decode_error,
            spec: SpecState::Pending,
            compilation: CompilationState::default(),
            workload: None,
            problem: None,
            scale: None,
            owner: Owner::Neap,
            pods: Vec::new(),
            pods_listed: false,
            pod_shape: None,
            polls: Vec::new(),
            queue_meters: QueueMeters::default(),
            polled: Vec::new(),
            workload_selectors: Vec::new(),
            cached_counts: BTreeMap::new(),
            watched_signals: HashMap::new(),
            state: DecisionState::default(),
            committed: None,
            last_evaluated: None,
            activity: TargetActivity::default(),
            throttle: TargetThrottle::default(),
            conflicts: ConflictDetector::default(),
            scale_down_held: None,
            removals: Removals::default(),
            capacity: None,
            api_usage: None,
            adapter_metrics: BTreeMap::new(),
            pods_without_agent: 0,
            unread_pods: None,
            totals: Arc::default(),
            unconfirmed_writes: VecDeque::new(),
            cleanup: CleanupState::default(),
            companion: CompanionState::default(),
            hpa_kept_for: None,
        }
    }

    /// Forgets the spec, the workload, the pods and the decision state, and cancels the write in flight. Keeps what
    /// refers to tasks and subscriptions.
    pub(super) fn reset(&mut self) {
        let entry = AutoscalerEntry {
            object: self.object.clone(),
            target: self.reference.clone(),
            decode_error: self.parse_error.take(),
        };
        let new = Self::new(self.key.clone(), entry);
        let former = std::mem::replace(self, new);
        self.compilation.id = former.compilation.id + 1;
        self.owner = former.owner;
        self.watched_signals = former.watched_signals;
        self.cleanup.in_progress = former.cleanup.in_progress;
        self.cleanup.next_at = former.cleanup.next_at;
    }

    /// Drops the answers of the metrics APIs. Those of reads in progress are ignored.
    pub(super) fn forget_metrics_apis(&mut self) {
        self.api_usage = None;
        self.adapter_metrics.clear();
    }

    /// Returns a warning about the object.
    pub(super) fn warning(&self, reason: &str, note: String) -> EventRecord {
        EventRecord {
            regarding: self.key.clone(),
            uid: self.object.uid().unwrap_or_default(),
            severity: EventSeverity::Warning,
            reason: reason.to_owned(),
            note,
        }
    }

    pub(super) fn status(&self) -> Option<&ScaledObjectStatus> {
        self.object.scaled_object()?.status.as_ref()
    }

    pub(super) fn is_deleting(&self) -> bool {
        self.object.metadata().deletion_timestamp.is_some()
    }

    pub(super) fn has_finalizer(&self) -> bool {
        let mut finalizers = self.object.metadata().finalizers.iter().flatten();
        finalizers.any(|name| name == neap_api::keys::FINALIZER)
    }

    pub(super) fn compiled(&self) -> Option<&Arc<CompiledSpec>> {
        match &self.spec {
            SpecState::Ready(compiled) => Some(compiled),
            SpecState::Pending | SpecState::Invalid(_) => None,
        }
    }

    /// The triggers of the spec in force.
    pub(super) fn triggers(&self) -> &[BuiltTrigger] {
        self.compiled().map_or(&[][..], |spec| &spec.triggers)
    }

    /// The latest known replicas, or 0 while the scale is unknown.
    pub(super) fn replicas(&self) -> i32 {
        self.scale.as_ref().map_or(0, |scale| scale.replicas)
    }

    /// The target's pods that are running or pending, and not terminating.
    pub(super) fn current_pods(&self) -> impl Iterator<Item = &PodView> {
        self.pods.iter().filter(|pod| pod.info.is_active())
    }

    /// Updates object and reference. Cancels the write in flight if scaling was paused or resumed. If the
    /// object now refers to another workload, discards what is known of the former one and returns true.
    pub(super) fn update_object(&mut self, entry: AutoscalerEntry) -> bool {
        let has_moved = self.reference != entry.target;
        if let (Some(new), Some(known)) =
            (entry.object.scaled_object(), self.object.scaled_object())
            && pauses(new) != pauses(known)
        {
            self.throttle.cancel_write();
        }
        self.follow_edit_of_hpa(entry.object.hpa());
        self.object = entry.object;
        self.reference = entry.target;
        self.parse_error = entry.decode_error;
        if has_moved {
            self.scale = None;
            self.workload = None;
            self.problem = None;
            self.pods.clear();
            self.pods_listed = false;
            self.adopted_at = None;
            self.forget_metrics_apis();
            self.queue_meters = QueueMeters::default();
            self.throttle = TargetThrottle::default();
            self.conflicts = ConflictDetector::default();
            self.unconfirmed_writes.clear();
        }
        has_moved
    }

    /// Updates the scale from the cache. Returns whether the replicas changed since the latest known
    /// scale. `may_lag` is [`ClusterCache::may_lag_behind_answer`].
    pub(super) fn update_scale(&mut self, workload: Arc<TargetInfo>, may_lag: bool) -> bool {
        let observed = ScaleView {
            replicas: workload.replicas,
            status_replicas: workload.status_replicas,
            resource_version: workload.resource_version.clone(),
        };
        let former = self.workload.replace(workload);
        let is_repeated =
            former.is_some_and(|former| former.resource_version == observed.resource_version);
        let Some(known) = &mut self.scale else {
            self.scale = Some(observed);
            return false;
        };
        // The answer to a write can arrive before the watch reports it.
        let is_older = is_older_version(&observed.resource_version, &known.resource_version);
        if may_lag && (is_older || is_repeated) {
            known.status_replicas = observed.status_replicas;
            return false;
        }
        let has_changed = known.replicas != observed.replicas;
        *known = observed;
        has_changed
    }

    /// Takes the `version` of an answer to a write, or to the read after it, and returns the scale for the caller to
    /// complete. Returns `None` if the watch has reported a newer one since the write was sent with `sent_version`.
    pub(super) fn accept_answer(
        &mut self,
        sent_version: &str,
        version: &str,
        cache: &ClusterCache,
    ) -> Option<&mut ScaleView> {
        let scale = self.scale.as_mut()?;
        // What was known before the request is never newer, although its version is higher after a restore of etcd.
        if *scale.resource_version != *sent_version
            && is_older_version(version, &scale.resource_version)
        {
            return None;
        }
        cache.record_scale_answer(&self.reference);
        scale.resource_version = version.into();
        Some(scale)
    }

    /// Updates the object's status, whose changes the cache does not report.
    ///
    /// An object with another pause is left to [`update_object`](Self::update_object), which cancels the write in flight.
    pub(super) fn refresh_status(&mut self, cache: &ClusterCache) {
        if let Autoscaler::ScaledObject(known) = &mut self.object
            && let Some(object) = cache.scaled_object(&self.key)
            && !Arc::ptr_eq(&object, known)
            && object.metadata.uid == known.metadata.uid
            && pauses(&object) == pauses(known)
        {
            *known = object;
        }
    }

    /// Updates the resource version of a workload whose scale is the same. The cache does not report that as a change,
    /// but a scale write needs the latest version.
    pub(super) fn refresh_version(&mut self, cache: &ClusterCache) {
        if let TargetState::Found(workload) = cache.target(&self.reference)
            && let (Some(known), Some(scale)) = (&self.workload, &mut self.scale)
            && workload.uid == known.uid
            && scale.replicas == workload.replicas
            && !is_older_version(&workload.resource_version, &scale.resource_version)
        {
            scale.resource_version = workload.resource_version.clone();
        }
    }

    /// Excludes the last change from the restored decision state if the former leader committed it but the
    /// scale does not show it. It counts once the scale shows it.
    pub(super) fn exclude_unwritten_change(&mut self, replicas: i32, now: BootTime) {
        let Some(scale) = &self.scale else {
            return;
        };
        if let Some(before) = self
            .state
            .without_unwritten_change(replicas, scale.replicas)
        {
            let state = std::mem::replace(&mut self.state, before);
            self.add_unconfirmed_write(UnconfirmedWrite {
                replicas,
                state,
                since: now,
            });
        }
    }

    /// Remembers a write whose outcome is unknown, in place of an earlier one of the same replicas.
    pub(super) fn add_unconfirmed_write(&mut self, write: UnconfirmedWrite) {
        let writes = &mut self.unconfirmed_writes;
        writes.retain(|known| known.replicas != write.replicas);
        if writes.len() == MAX_UNCONFIRMED_WRITES {
            writes.pop_front();
        }
        writes.push_back(write);
    }

    /// Forgets the unconfirmed writes that were never applied, so that a user's later change is not taken for one of them.
    /// The workloads in `cache` must be current.
    ///
    /// Another client's change proves nothing: a lagging watch may report it before a write that followed it.
    pub(super) fn forget_lost_writes(&mut self, cache: &ClusterCache, now: BootTime) {
        // The cache may have a change that `scale` does not show yet.
        if let TargetState::Found(workload) = cache.target(&self.reference) {
            self.unconfirmed_writes.retain(|write| {
                write.replicas == workload.replicas || now.since(write.since) < WRITE_LOST_AFTER
            });
        }
    }

    /// Returns when the oldest unconfirmed write may count as lost.
    pub(super) fn write_lost_at(&self) -> Option<BootTime> {
        Some(self.unconfirmed_writes.front()?.since + WRITE_LOST_AFTER)
    }

    /// Returns whether the scale shows the replicas of an unconfirmed write, which proves that it was
    /// applied. Its change then counts in the decision state, unless another write is in flight. The other
    /// unconfirmed writes can no longer be applied, because the replicas have changed.
    pub(super) fn confirm_write(&mut self) -> bool {
        let replicas = self.scale.as_ref().map(|scale| scale.replicas);
        let mut writes = self.unconfirmed_writes.iter();
        let Some(write) = writes.find(|write| Some(write.replicas) == replicas) else {
            return false;
        };
        self.conflicts.on_write_succeeded(write.replicas);
        if !self.throttle.is_in_flight() {
            self.state.restore_change(&write.state);
            self.unconfirmed_writes.clear();
        }
        true
    }

    /// Processes a change of the observed replicas. If it is not the result of an unconfirmed write,
    /// another client made it.
    pub(super) fn on_replicas_changed(&mut self, now: BootTime) {
        let is_own_write = self.confirm_write();
        if let Some(scale) = self.scale.as_ref().filter(|_| !is_own_write) {
            self.conflicts.on_observed_change(scale.replicas, now);
            if self.handover_end(now).is_some() {
                // The windows start from the last write of the HPA controller.
                self.state.clear_history();
            }
            if self.adopted_at.is_none() || self.handover_end(now).is_some() {
                self.infer_scaled_to_zero();
            }
        }
    }

    /// Returns when the object was created, or the current time if it has no creation timestamp.
    pub(super) fn created_at(
        &self,
        decision_clock: &DecisionClock,
        clock: &dyn Clock,
    ) -> Timestamp {
        let created = self.object.metadata().creation_timestamp.as_ref();
        decision_clock.at(created.map_or_else(
            || clock.boottime(),
            |created| boottime_of_wall(created.0, clock),
        ))
    }

    /// Takes the last activity from the object's status if the decision state has none: KEDA has recorded it, or Neap before
    /// it lost its log. A target that was never active would get no cooldown. The time since then was not observed, so the
    /// cooldown starts again.
    pub(super) fn restore_last_activity(
        &mut self,
        decision_clock: &DecisionClock,
        clock: &dyn Clock,
    ) {
        let status = self.status();
        let last_active = status.and_then(|status| status.last_active_time.as_ref());
        if let Some(last_active) = last_active
            && self.state.last_active().is_none()
        {
            let last_active = boottime_of_wall(last_active.0, clock);
            self.state.mark_active(decision_clock.at(last_active));
        }
    }

    /// Converts the creation time and the pods' times to a new leader's decision clock. They may have been
    /// computed before this replica had received the committed time.
    pub(super) fn update_timestamps(&mut self, decision_clock: &DecisionClock, clock: &dyn Clock) {
        for pod in &mut self.pods {
            pod.update_timestamps(decision_clock);
        }
        let created_at = self.created_at(decision_clock, clock);
        if let SpecState::Ready(compiled) = &mut self.spec
            && compiled.spec.created_at != created_at
        {
            Arc::make_mut(compiled).change_specs(|spec| spec.created_at = created_at);
        }
    }

    /// Returns the result of an evaluation for the status of the object.
    pub(super) fn verdict(&self, evaluation: Arc<Evaluation>, now: BootTime) -> Verdict {
        let contested = self.conflicts.is_contested(now);
        Verdict::Evaluated {
            evaluation,
            contested: contested.then(|| self.last_writer().to_owned()),
            scale_down_held: self.scale_down_held.clone(),
            capacity: self.capacity.clone(),
            without_agent: self.pods_without_agent,
            without_data: self.metrics_without_data(now),
            incomplete: match (self.describe_incomplete(now), &self.unread_pods) {
                (Some(reason), _) => Some(format!("{reason}; the target is not scaled down")),
                (None, Some(reason)) => Some(format!(
                    "{reason}; unread pods count as at the target value when scaling down"
                )),
                (None, None) => None,
            },
        }
    }

    /// Returns the names of the metrics whose query returned data before and returns none now.
    pub(super) fn metrics_without_data(&self, now: BootTime) -> Vec<String> {
        let triggers = self.triggers();
        let missing = triggers.iter().zip(&self.polled).filter(|(_, polled)| {
            let polled = polled.as_ref();
            polled.is_some_and(|polled| polled.is_missing(now))
        });
        missing
            .flat_map(|(trigger, _)| &trigger.metrics)
            .map(|metric| metric.name.clone())
            .collect()
    }

    /// Returns the name of the client that last set the replicas, for messages.
    pub(super) fn last_writer(&self) -> &str {
        let workload = self.workload.as_ref();
        workload
            .and_then(|workload| workload.last_writer.as_deref())
            .unwrap_or("an unknown client")
    }

    /// Updates the pods whose signals cause an evaluation. Returns the changes: the signals to watch for
    /// each pod, or the empty set to stop watching it.
    pub(super) fn update_watched_signals(&mut self) -> Vec<(PodUid, Subscription)> {
        let for_goal = self.compiled().and_then(|spec| source_for_goal(spec));
        let sources = self.triggers().iter().map(|trigger| &trigger.source);
        let signals: Subscription = sources
            .chain(&for_goal)
            .map(pod_sample::subscription)
            .collect();
        let watched: HashMap<PodUid, Subscription> = self
            .current_pods()
            .filter(|_| signals != Subscription::default())
            .map(|pod| (pod.info.cgroup_uid.clone(), signals))
            .collect();
        let former = std::mem::take(&mut self.watched_signals);
        let removed = former.keys().filter(|pod| !watched.contains_key(*pod));
        let added = watched
            .iter()
            .filter(|(pod, signals)| former.get(*pod) != Some(signals));
        let changes = removed
            .map(|pod| (pod.clone(), Subscription::default()))
            .chain(added.map(|(pod, signals)| (pod.clone(), *signals)))
            .collect();
        self.watched_signals = watched;
        changes
    }

    /// Returns the signals that the agent of each node has to report for this target.
    pub(super) fn signal_requests(&self) -> BTreeMap<NodeName, Vec<SamplingRequest>> {
        let mut requests: BTreeMap<NodeName, Vec<SamplingRequest>> = BTreeMap::new();
        let for_goal = self.compiled().and_then(|spec| source_for_goal(spec));
        let sources = self.triggers().iter().map(|trigger| &trigger.source);
        let signals: Vec<_> = sources
            .chain(&for_goal)
            .flat_map(pod_sample::sampling_requests)
            .collect();
        let has_route = self.triggers().iter().any(measures_requests);
        let counts_connections = matches!(WorkSource::of(self), Some(WorkSource::Connections));
        for pod in self.current_pods() {
            let Some(node) = &pod.info.node else {
                continue;
            };
            let listeners = has_route.then(|| listeners(&pod.info));
            let connections = counts_connections.then(|| connection_requests(&pod.info));
            let of_pod = signals.iter().map(|(kind, interval)| SamplingRequest {
                pod: pod.info.cgroup_uid.clone(),
                kind: kind.clone(),
                interval: *interval,
                network: match kind {
                    SamplingKind::AcceptQueue { .. } => PodNetwork {
                        ips: pod.info.ips.to_vec().into(),
                        is_host: pod.info.spec.host_network,
                    },
                    _ => PodNetwork::default(),
                },
            });
            let of_pod = of_pod.chain(listeners.into_iter().flatten());
            for request in of_pod.chain(connections.into_iter().flatten()) {
                // Most nodes have one pod of a target.
                let of_node = requests.entry(node.clone());
                of_node
                    .or_insert_with(|| Vec::with_capacity(signals.len()))
                    .push(request);
            }
        }
        requests
    }

    /// Whether a new leader needs the decision state.
    pub(super) fn needs_record(&self) -> bool {
        match &self.object {
            // Scaling continues with the state from during a pause. Served values need the last activity to recognise lost data.
            Autoscaler::ScaledObject(_) => matches!(
                self.owner,
                Owner::Neap | Owner::Paused { .. } | Owner::MetricsOnly
            ),
            Autoscaler::Hpa(hpa) => !hpa.is_observed(),
        }
    }

    /// Returns the record to commit, or `None` while the scale is unknown. The record includes the last
    /// unconfirmed write: if this replica fails, the next leader can still confirm it. An observed HPA has none.
    pub(super) fn record(&self) -> Option<TargetRecord> {
        let scale = self.scale.as_ref().filter(|_| !self.is_observed())?;
        if self.needs_adoption() && self.adopted_at.is_none() {
            // Whichever leader adopts it starts from the current replicas, but has to know who scaled to zero.
            let mut state = DecisionState::default();
            state.set_scaled_to_zero(self.state.scaled_to_zero()?);
            return Some(TargetRecord {
                replicas: scale.replicas,
                state: state.encode(),
            });
        }
        let Some(write) = self.unconfirmed_writes.back() else {
            return Some(TargetRecord {
                replicas: scale.replicas,
                state: self.state.encode(),
            });
        };
        let mut state = self.state.clone();
        state.restore_change(&write.state);
        Some(TargetRecord {
            replicas: write.replicas,
            state: state.encode(),
        })
    }

    /// Sets the intervals that apply with the current replicas. Returns whether one has changed.
    pub(super) fn update_polling_intervals(&mut self, defaults: &PollingDefaults) -> bool {
        let SpecState::Ready(compiled) = &self.spec else {
            return false;
        };
        let replicas = self.replicas();
        let retry_interval = compiled
            .spec
            .fallback
            .map(|_| failure_interval(compiled, replicas));
        let mut has_changed = false;
        for poll in &mut self.polls {
            let trigger = &compiled.triggers[poll.trigger];
            let intervals = (
                compiled.regular_interval(defaults, trigger, replicas),
                compiled.fast_polling(defaults, trigger, replicas),
                retry_interval,
            );
            has_changed |= (poll.interval, poll.fast, poll.retry_interval) != intervals;
            (poll.interval, poll.fast, poll.retry_interval) = intervals;
        }
        has_changed
    }
}

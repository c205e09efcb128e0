//! Determines whether a KEDA operator is running, from the Leases of its leader election.
//!
//! While one is running, Neap does not scale the targets of ScaledObjects. Everybody who may edit a namespace can create
//! a Lease in it. So only a Lease in KEDA's own namespace counts for the whole cluster. A Lease in another namespace
//! counts for the ScaledObjects there. The pods of the operator can show that it leaves some namespaces alone.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use neap_cluster::{ClusterCache, KedaPresence, KedaScope};
use neap_kube_access::{WatchError, WatchHandler, is_forbidden};
use neap_units::ObjectKey;
use neap_units::clock::{BootTime, Clock};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::cached_kinds::key_of;
use super::keda_operator::{KedaInstallation, KedaOperator};
use super::keda_pods::OperatorPods;
use super::sync_progress::SyncProgress;

/// Default name of the Lease, in the namespace of the operator (flag `--leader-election-id` of KEDA).
pub(super) const KEDA_LEASE: &str = "operator.keda.sh";

/// Duration of a Lease without `leaseDurationSeconds`: the value in KEDA's manifests.
const DEFAULT_DURATION: Duration = Duration::from_secs(15);
/// A Lease is valid for this multiple of its duration after its last observed change. An operator that restarts after a
/// crash waits until the old Lease has expired. Meanwhile it must not lose its ScaledObjects to Neap.
const VALID_DURATIONS: u32 = 2;
/// A Lease that is observed for the first time counts as expired if its `renewTime` is older than this. A younger one
/// is valid until it is clear that nobody renews it, because wall clocks differ between nodes.
const EXPIRED_AGE: jiff::SignedDuration = jiff::SignedDuration::from_secs(600);

/// The observed KEDA Leases.
#[derive(Debug)]
pub(super) struct KedaLeases {
    cache: Arc<ClusterCache>,
    clock: Arc<dyn Clock>,
    installation: watch::Sender<KedaInstallation>,
    state: Mutex<State>,
    /// What was last set in the cache.
    published: Mutex<Option<Observation>>,
    /// Notified after each change of `state` and `installation`.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    leases: HashMap<ObjectKey, ObservedLease>,
    /// Whether the Leases in KEDA's namespace are listed and their watch works.
    is_current: bool,
    /// When the watch began to fail, if it worked before.
    failing_since: Option<BootTime>,
    pods: OperatorPods,
}

#[derive(Debug)]
struct ObservedLease {
    holder: String,
    renewed: Option<jiff::Timestamp>,
    duration: Duration,
    /// `None` if the operator has released the Lease, or if it had expired when it was first observed.
    valid_until: Option<BootTime>,
}

/// What the Leases show.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Observation {
    presence: KedaPresence,
    scope: KedaScope,
    /// Other namespaces with a valid Lease.
    other_namespaces: BTreeSet<Arc<str>>,
}

impl KedaLeases {
    pub(super) fn new(cache: Arc<ClusterCache>, clock: Arc<dyn Clock>) -> Self {
        Self {
            cache,
            clock,
            installation: watch::Sender::default(),
            state: Mutex::default(),
            published: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Returns where KEDA is installed, and its changes.
    pub(super) fn installation(&self) -> watch::Receiver<KedaInstallation> {
        self.installation.subscribe()
    }

    /// Records where KEDA is installed.
    pub(super) fn set_installation(&self, installation: KedaInstallation) {
        let mut state = self.state.lock();
        let has_changed = self.installation.send_if_modified(|known| {
            let has_changed = *known != installation;
            *known = installation;
            has_changed
        });
        if has_changed {
            state.is_current = false;
            state.failing_since = None;
            state.pods = OperatorPods::default();
        }
        drop(state);
        self.changed.notify_one();
    }

    /// Records an observed Lease of a KEDA operator.
    fn apply(&self, key: ObjectKey, lease: &Lease) {
        let spec = lease.spec.clone().unwrap_or_default();
        let holder = spec.holder_identity.unwrap_or_default();
        let renewed = spec.renew_time.map(|time| time.0);
        let duration = spec
            .lease_duration_seconds
            .and_then(|seconds| u64::try_from(seconds).ok())
            .map_or(DEFAULT_DURATION, Duration::from_secs);
        let valid_from_now = Some(self.clock.boottime() + duration * VALID_DURATIONS);
        let mut state = self.state.lock();
        let valid_until = match state.leases.get(&key) {
            // The operator has released the Lease.
            _ if holder.is_empty() => None,
            Some(known) if known.holder == holder && known.renewed == renewed => known.valid_until,
            Some(_) => valid_from_now,
            None => {
                let age = renewed.map(|renewed| renewed.duration_until(self.clock.wall()));
                let is_expired = age.is_none_or(|age| age > EXPIRED_AGE);
                valid_from_now.filter(|_| !is_expired)
            }
        };
        let lease = ObservedLease {
            holder,
            renewed,
            duration,
            valid_until,
        };
        state.leases.insert(key, lease);
        drop(state);
        self.changed.notify_one();
    }

    /// Changes the known pods of the operator. `change` also gets the holders of all Leases.
    pub(super) fn update_pods(&self, change: impl FnOnce(&mut OperatorPods, &[&str])) {
        let mut state = self.state.lock();
        let State { leases, pods, .. } = &mut *state;
        let holders: Vec<&str> = leases.values().map(|lease| lease.holder.as_str()).collect();
        change(pods, &holders);
        self.changed.notify_one();
    }

    /// Removes the Leases that `is_deleted` accepts.
    fn remove(&self, is_deleted: impl Fn(&ObjectKey) -> bool) {
        let mut state = self.state.lock();
        state.leases.retain(|key, _| !is_deleted(key));
        drop(state);
        self.changed.notify_one();
    }

    /// Records that the Leases in KEDA's namespace are current. After a failure, Leases that were valid when it began are
    /// extended: the operator could not reach the API server either.
    fn mark_recovered(&self) {
        let now = self.clock.boottime();
        let mut state = self.state.lock();
        state.is_current = true;
        if let Some(since) = state.failing_since.take() {
            for lease in state.leases.values_mut() {
                if let Some(until) = lease.valid_until.as_mut().filter(|until| **until > since) {
                    *until = (*until).max(now + lease.duration * VALID_DURATIONS);
                }
            }
        }
        drop(state);
        self.changed.notify_one();
    }

    /// Records that the watch of KEDA's namespace fails, so that changes may be missed.
    fn mark_failing(&self) {
        let now = self.clock.boottime();
        let mut state = self.state.lock();
        if state.is_current {
            state.is_current = false;
            state.failing_since = Some(now);
        }
        drop(state);
        self.changed.notify_one();
    }

    /// Returns what the Leases show at `now`, and when the next valid one expires.
    fn observe(&self, now: BootTime) -> (Observation, Option<BootTime>) {
        let state = self.state.lock();
        let valid = || {
            let leases = state.leases.iter();
            leases.filter_map(|(key, lease)| Some((key, lease.valid_until.filter(|at| *at > now)?)))
        };
        let mut other_namespaces: BTreeSet<Arc<str>> =
            valid().map(|(key, _)| key.namespace.clone()).collect();
        let presence = match &*self.installation.borrow() {
            KedaInstallation::Unknown => KedaPresence::Unknown,
            KedaInstallation::Missing => KedaPresence::Absent,
            KedaInstallation::Found(KedaOperator { namespace, .. }) => {
                if other_namespaces.remove(namespace) || state.pods.exist() {
                    let namespace = namespace.clone();
                    KedaPresence::Running { namespace }
                } else if !state.is_current || state.pods.is_awaited {
                    KedaPresence::Unknown
                } else if state.leases.keys().any(|key| key.namespace == *namespace) {
                    KedaPresence::Stopped
                } else {
                    KedaPresence::Absent
                }
            }
        };
        let scope = if state.is_current {
            let own = valid().filter(|(key, _)| !other_namespaces.contains(&key.namespace));
            let own = own.filter_map(|(key, _)| state.leases.get(key));
            state.pods.scope(own.map(|lease| lease.holder.as_str()))
        } else {
            KedaScope::All
        };
        let observation = Observation {
            presence,
            scope,
            other_namespaces,
        };
        (observation, valid().map(|(_, expiry)| expiry).min())
    }

    /// Updates the cache if the Leases show something new. Returns when the next valid Lease expires.
    pub(super) fn publish(&self) -> Option<BootTime> {
        // Locked before the Leases are read, so that concurrent calls publish in the right order.
        let mut published = self.published.lock();
        let (observation, expiry) = self.observe(self.clock.boottime());
        if published.as_ref() != Some(&observation) {
            log_changes(published.as_ref(), &observation);
            // First, so that a KEDA that starts never has an outdated scope.
            self.cache.set_keda_scope(observation.scope.clone());
            self.cache.set_keda_presence(observation.presence.clone());
            self.cache
                .set_keda_namespaces(observation.other_namespaces.clone());
            *published = Some(observation);
        }
        expiry
    }

    /// Publishes what the Leases show whenever it changes, until `shutdown` is cancelled.
    pub(super) async fn publish_changes(&self, shutdown: CancellationToken) {
        loop {
            let changed = self.changed.notified();
            let expiry = self.publish();
            let expired = async {
                match expiry {
                    Some(expiry) => self.clock.sleep_until(expiry).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = changed => {}
                () = expired => {}
            }
        }
    }
}

fn log_changes(former: Option<&Observation>, current: &Observation) {
    let was_limited = former.is_some_and(|former| {
        former.presence == current.presence && former.scope != KedaScope::All
    });
    let is_running = matches!(current.presence, KedaPresence::Running { .. });
    if former.is_none_or(|former| {
        former.presence != current.presence || (is_running && former.scope != current.scope)
    }) {
        match &current.presence {
            KedaPresence::Running { namespace } if current.scope != KedaScope::All => {
                tracing::info!(%namespace, watched = ?current.scope, "KEDA is running in some namespaces; Neap scales the others")
            }
            KedaPresence::Running { namespace } if was_limited => {
                tracing::warn!(%namespace, "KEDA may watch all namespaces again, so Neap scales none; check that the pods of its operator start")
            }
            KedaPresence::Running { namespace } => {
                tracing::info!(%namespace, "KEDA is running and owns the ScaledObjects; Neap does not scale them")
            }
            KedaPresence::Stopped | KedaPresence::Absent if former.is_some() => {
                tracing::info!("KEDA is not running; Neap scales the ScaledObjects")
            }
            KedaPresence::Unknown if former.is_some() => tracing::warn!(
                "cannot read whether KEDA is running; Neap does not scale ScaledObjects that have an HPA of KEDA"
            ),
            KedaPresence::Stopped | KedaPresence::Absent | KedaPresence::Unknown => {}
        }
    }
    // While KEDA's namespace is unknown, any of these can be it.
    if current.presence == KedaPresence::Unknown {
        return;
    }
    let known = former.filter(|former| former.presence != KedaPresence::Unknown);
    for namespace in &current.other_namespaces {
        if !known.is_some_and(|known| known.other_namespaces.contains(namespace)) {
            tracing::warn!(
                %namespace,
                lease = KEDA_LEASE,
                "a Lease of KEDA is renewed outside KEDA's namespace; Neap does not scale the ScaledObjects in its namespace, and scales all others. If KEDA runs there, set rbac.kedaNamespace of the chart"
            );
        }
    }
}

/// The Leases that a watch includes.
#[derive(Debug)]
pub(super) enum LeaseScope {
    /// Those with the default name, in all namespaces.
    DefaultName,
    /// All in KEDA's namespace. The name of KEDA's Lease is configurable, so its holder counts as well.
    OperatorNamespace(KedaOperator),
}

impl LeaseScope {
    fn includes(&self, key: &ObjectKey) -> bool {
        match self {
            Self::DefaultName => &*key.name == KEDA_LEASE,
            Self::OperatorNamespace(operator) => key.namespace == operator.namespace,
        }
    }
}

/// Handles the Leases of one watch.
pub(super) struct LeaseHandler {
    leases: Arc<KedaLeases>,
    scope: LeaseScope,
    /// `None` if the kind can be synced without this watch.
    progress: Option<SyncProgress>,
    /// Whether a list has started and is not complete.
    is_listing: bool,
    /// Whether the API server does not allow the watch. It is logged only once.
    is_forbidden: bool,
}

impl LeaseHandler {
    pub(super) fn new(
        leases: Arc<KedaLeases>,
        scope: LeaseScope,
        progress: Option<SyncProgress>,
    ) -> Self {
        Self {
            leases,
            scope,
            progress,
            is_listing: false,
            is_forbidden: false,
        }
    }

    /// Returns whether the watch shows if KEDA runs for the whole cluster.
    fn is_decisive(&self) -> bool {
        matches!(self.scope, LeaseScope::OperatorNamespace(_))
    }

    fn is_of_keda(&self, key: &ObjectKey, lease: &Lease) -> bool {
        let spec = lease.spec.as_ref();
        let holder = spec.and_then(|spec| spec.holder_identity.as_deref());
        match &self.scope {
            _ if &*key.name == KEDA_LEASE => true,
            LeaseScope::DefaultName => false,
            LeaseScope::OperatorNamespace(operator) => {
                holder.is_some_and(|holder| operator.is_pod(holder))
            }
        }
    }
}

impl WatchHandler for LeaseHandler {
    type Object = Lease;
    type Key = ObjectKey;

    fn list_started(&mut self) {
        self.is_listing = true;
    }

    fn apply(&mut self, lease: Lease) -> Option<ObjectKey> {
        let key = key_of(&lease.metadata)?;
        if self.is_of_keda(&key, &lease) {
            self.leases.apply(key.clone(), &lease);
        }
        Some(key)
    }

    fn remove(&mut self, lease: Lease) {
        if let Some(deleted) = key_of(&lease.metadata) {
            self.leases.remove(|key| *key == deleted);
        }
    }

    fn list_completed(&mut self, listed: &HashSet<ObjectKey>) {
        self.is_listing = false;
        self.leases
            .remove(|key| self.scope.includes(key) && !listed.contains(key));
        if self.is_decisive() {
            self.leases.mark_recovered();
        }
        // Published before the kind counts as synced, so that a synced cache never lacks a running KEDA.
        self.leases.publish();
        if let Some(progress) = &mut self.progress {
            progress.list_completed();
        }
    }

    fn succeeded(&mut self) {
        self.is_forbidden = false;
        if self.is_decisive() && !self.is_listing {
            self.leases.mark_recovered();
        }
        if let Some(progress) = &mut self.progress {
            progress.succeeded();
        }
    }

    fn failed(&mut self, since: BootTime, error: &WatchError) {
        if is_forbidden(error) && !self.is_forbidden {
            self.is_forbidden = true;
            tracing::warn!(
                scope = ?self.scope,
                "not allowed to read KEDA's Lease; Neap does not scale ScaledObjects that have an HPA of KEDA (see rbac.kedaNamespace of the chart)"
            );
        }
        if self.is_decisive() {
            self.leases.mark_failing();
        }
        if let Some(progress) = &mut self.progress {
            progress.failed(since, error);
        }
    }
}

#[cfg(test)]
mod tests {
    use neap_units::clock::{BootClock, ManualClock};
    use serde_json::json;

    use super::*;

    fn lease(name: &str, holder: &str, renewed: &str) -> Lease {
        serde_json::from_value(json!({
            "metadata": {"name": name, "namespace": "keda"},
            "spec": {"holderIdentity": holder, "leaseDurationSeconds": 15, "renewTime": renewed},
        }))
        .unwrap()
    }

    /// Returns the Leases of a KEDA in the namespace `keda`, and the handler of that namespace.
    fn leases() -> (Arc<KedaLeases>, LeaseHandler, ManualClock) {
        let wall = "2026-11-22T10:00:00Z".parse().unwrap();
        let clock = ManualClock::new(BootTime::from_micros(1), wall);
        let leases = KedaLeases::new(Arc::new(ClusterCache::new()), Arc::new(clock.clone()));
        let operator = KedaOperator::in_namespace("keda".into());
        leases.set_installation(KedaInstallation::Found(operator.clone()));
        let leases = Arc::new(leases);
        let scope = LeaseScope::OperatorNamespace(operator);
        (
            leases.clone(),
            LeaseHandler::new(leases, scope, None),
            clock,
        )
    }

    fn presence(leases: &KedaLeases, clock: &ManualClock) -> KedaPresence {
        leases.observe(clock.boottime()).0.presence
    }

    fn is_running(leases: &KedaLeases, clock: &ManualClock) -> bool {
        matches!(presence(leases, clock), KedaPresence::Running { .. })
    }

    #[test]
    fn a_lease_is_valid_while_it_changes_whatever_the_wall_clocks_show() {
        let (leases, mut handler, clock) = leases();
        let mut renew = |holder: &str, renewed: &str| {
            handler.apply(lease(KEDA_LEASE, holder, renewed)).unwrap();
        };
        assert!(!is_running(&leases, &clock));
        // The clock of KEDA's node is five minutes behind.
        renew("pod-1", "2026-11-22T09:55:00.000000Z");
        assert!(is_running(&leases, &clock));
        clock.advance(Duration::from_secs(20));
        renew("pod-1", "2026-11-22T09:55:20.000000Z");
        clock.advance(Duration::from_secs(29));
        assert!(is_running(&leases, &clock));
        renew("pod-1", "2026-11-22T09:55:20.000000Z");
        clock.advance(Duration::from_secs(2));
        assert!(
            !is_running(&leases, &clock),
            "listing an unchanged Lease again does not renew it"
        );
        renew("pod-2", "2026-11-22T09:56:00.000000Z");
        assert!(is_running(&leases, &clock));
        handler.remove(lease(KEDA_LEASE, "pod-2", "2026-11-22T09:56:00.000000Z"));
        assert!(!is_running(&leases, &clock), "the Lease was deleted");
    }

    #[test]
    fn presence_is_unknown_while_leases_cannot_be_read() {
        let (leases, mut handler, clock) = leases();
        let presence = || presence(&leases, &clock);
        assert_eq!(presence(), KedaPresence::Unknown, "nothing was listed yet");
        leases.mark_recovered();
        assert_eq!(presence(), KedaPresence::Absent);

        let mut renew = || {
            let lease = lease(KEDA_LEASE, "pod-1", "2026-11-22T10:00:00.000000Z");
            handler.apply(lease).unwrap();
        };
        renew();
        leases.mark_failing();
        clock.advance(Duration::from_secs(20));
        leases.mark_failing();
        assert!(is_running(&leases, &clock), "the Lease is still valid");
        clock.advance(Duration::from_secs(60));
        assert_eq!(presence(), KedaPresence::Unknown);
        // The API server is back, with the unchanged Lease: KEDA gets time to renew it.
        renew();
        leases.mark_recovered();
        assert!(is_running(&leases, &clock));
        clock.advance(Duration::from_secs(30));
        assert_eq!(presence(), KedaPresence::Stopped);
        leases.mark_failing();
        leases.mark_recovered();
        assert_eq!(
            presence(),
            KedaPresence::Stopped,
            "the Lease had expired before the failure"
        );
    }

    #[test]
    fn an_old_or_released_lease_is_not_valid() {
        let (leases, mut handler, clock) = leases();
        handler.apply(lease(KEDA_LEASE, "pod-1", "2026-11-21T10:00:00.000000Z"));
        assert!(!is_running(&leases, &clock));
        handler.apply(lease(KEDA_LEASE, "", "2026-11-22T10:00:00.000000Z"));
        assert!(!is_running(&leases, &clock), "released");
    }

    #[test]
    fn a_lease_with_another_name_counts_if_a_pod_of_the_operator_holds_it() {
        let (leases, mut handler, clock) = leases();
        let now = "2026-11-22T10:00:00.000000Z";
        let add_on = "keda-add-ons-http-operator-86b9-x2x7_0b4e";
        handler.apply(lease("http-add-on.keda.sh", add_on, now));
        assert!(!is_running(&leases, &clock));
        handler.apply(lease("mine", "keda-operator-5c9d-4mkqd_8f2a", now));
        assert!(is_running(&leases, &clock));
    }
}

//! Starts and stops the watches of targets as ScaledObjects change.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use kube::api::DynamicObject;
use kube::core::{ApiResource, DynamicResourceScope};
use neap_cluster::partial::PartialWorkload;
use neap_cluster::{
    Autoscaler, ClusterCache, ObjectKind, ScaleResource, TargetId, TargetProblem, TargetState,
};
use neap_kube_access::{Discovery, Scope, Watch, dynamic_api, run_watch};
use neap_units::TargetRef;
use neap_units::clock::Clock;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;

use super::handlers::{TargetObject, TargetWatch};
use super::resource::{ObjectName, TargetResource};

/// Delay before kinds that the API server does not serve yet are looked up again.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Maximum number of concurrent requests for kinds.
const MAX_REQUESTS: usize = 16;

/// Watches the targets of all cached ScaledObjects.
pub(in crate::source) struct TargetWatches {
    pub(in crate::source) client: kube::Client,
    pub(in crate::source) cache: Arc<ClusterCache>,
    pub(in crate::source) discovery: Arc<Discovery>,
    pub(in crate::source) scope: Scope,
    pub(in crate::source) clock: Arc<dyn Clock>,
}

/// A resource that is being watched.
struct WatchedResource {
    resource: Arc<TargetResource>,
    stop: CancellationToken,
}

/// The targets of one resource.
type TargetIds = BTreeMap<ObjectName, Vec<TargetId>>;
/// Targets whose kinds are not known yet, by namespace.
type Unresolved = BTreeMap<Arc<str>, Vec<(TargetId, TargetRef)>>;

impl TargetWatches {
    /// Runs until `shutdown` is cancelled.
    pub(in crate::source) async fn run(self, shutdown: CancellationToken) {
        if shutdown
            .run_until_cancelled(self.wait_for_references())
            .await
            .is_none()
        {
            return;
        }
        let this = Arc::new(self);
        let mut targets_changed = this.cache.watch_referenced_targets();
        let mut watched: HashMap<Arc<ScaleResource>, WatchedResource> = HashMap::new();
        let mut tasks = JoinSet::new();
        let slots = Semaphore::new(MAX_REQUESTS);
        // Each namespace has at most one lookup, and a lookup at most one request. So kinds that one namespace invents do
        // not delay the others.
        let mut lookups = FuturesUnordered::new();
        let mut looked_up: HashSet<Arc<str>> = HashSet::new();
        loop {
            targets_changed.mark_unchanged();
            let (targets, unresolved) = this.group_targets();
            this.mark_observing_watches(&targets);
            this.update_watches(targets, &mut watched, &mut tasks, &shutdown);
            for (namespace, targets) in unresolved {
                if looked_up.insert(namespace.clone()) {
                    lookups.push(this.look_up_kinds(namespace, targets, &slots));
                }
            }
            tokio::select! {
                () = shutdown.cancelled() => break,
                _ = targets_changed.changed() => {}
                // Without its watch, a kind would stay as it was. The source counts the panic, and ends.
                Some(ended) = tasks.join_next() => {
                    if let Err(Ok(panic)) = ended.map_err(JoinError::try_into_panic) {
                        std::panic::resume_unwind(panic);
                    }
                }
                Some(namespace) = lookups.next() => {
                    looked_up.remove(&namespace);
                    // Others may have waited for the same kind.
                    while let Some(Some(namespace)) = lookups.next().now_or_never() {
                        looked_up.remove(&namespace);
                    }
                }
            }
        }
        while tasks.join_next().await.is_some() {}
    }

    /// Waits until the first lists of ScaledObjects and HPAs have ended. Each target that becomes known after its watch
    /// has begun costs a request.
    async fn wait_for_references(&self) {
        let mut status = self.cache.sync_status();
        let ended = status.wait_for(|kinds| {
            [ObjectKind::ScaledObjects, ObjectKind::Hpas]
                .iter()
                .filter_map(|kind| kinds.get(kind))
                .all(|status| status.synced || status.refused)
        });
        // Waiting fails only without a sender, and the cache owns it.
        let _ = ended.await;
    }

    fn mark_observing_watches(&self, targets: &HashMap<Arc<ScaleResource>, TargetIds>) {
        let names = targets
            .iter()
            .filter(|(_, ids)| ids.values().all(|ids| self.is_only_observed(ids)))
            .map(|(resource, _)| resource.watch_name());
        self.cache.set_observing_watches(names.collect());
    }

    /// Returns whether only observed HPAs refer to the object with these ids.
    pub(super) fn is_only_observed(&self, ids: &[TargetId]) -> bool {
        ids.iter().all(|id| self.cache.is_only_observed(id))
    }

    /// An HPA may name a version that is not served. For a ScaledObject, that is an error.
    fn accepts_any_version(&self, id: &TargetId) -> bool {
        let referrer = self.cache.referrer(id);
        referrer.is_some_and(|entry| match entry.object {
            Autoscaler::ScaledObject(_) => false,
            Autoscaler::Hpa(_) => true,
        })
    }

    /// Groups all targets of known kinds by resource.
    fn group_targets(&self) -> (HashMap<Arc<ScaleResource>, TargetIds>, Unresolved) {
        let mut targets: HashMap<Arc<ScaleResource>, TargetIds> = HashMap::new();
        let mut unresolved = Unresolved::new();
        for (id, reference) in self.cache.referenced_targets() {
            let cached = match self.discovery.cached(&reference) {
                None if self.accepts_any_version(&id) => self.discovery.cached_in_group(&reference),
                cached => cached,
            };
            if let Some(resource) = cached {
                let object = (id.namespace.clone(), id.name.clone());
                let ids = targets.entry(resource).or_default();
                ids.entry(object)
                    .or_insert_with(|| Vec::with_capacity(1))
                    .push(id);
            } else {
                let of_namespace = unresolved.entry(id.namespace.clone()).or_default();
                of_namespace.push((id, reference));
            }
        }
        (targets, unresolved)
    }

    /// Looks up the kinds of targets in `namespace`. Ends as soon as one is known, and otherwise after the time when they
    /// have to be looked up again. Returns `namespace`.
    async fn look_up_kinds(
        &self,
        namespace: Arc<str>,
        targets: Vec<(TargetId, TargetRef)>,
        slots: &Semaphore,
    ) -> Arc<str> {
        for (id, reference) in targets {
            // Fails only if the semaphore is closed, which never happens.
            let _slot = slots.acquire().await;
            let resolved = match self.accepts_any_version(&id) {
                true => self.discovery.resolve_in_group(&reference).await,
                false => self.discovery.resolve(&reference).await,
            };
            match resolved {
                Ok(_) => return namespace,
                Err(problem) => self.report_problem(&id, &reference, problem),
            }
        }
        let retry_at = self.clock.boottime() + RETRY_DELAY;
        self.clock.sleep_until(retry_at).await;
        namespace
    }

    /// Records why a target cannot be scaled, unless its ScaledObject has changed meanwhile.
    fn report_problem(&self, id: &TargetId, reference: &TargetRef, problem: TargetProblem) {
        let referrer = self.cache.referrer(id);
        if referrer.is_none_or(|entry| entry.target != *reference) {
            return;
        }
        // An unreachable API server does not invalidate a cached target.
        let is_cached = !matches!(self.cache.target(reference), TargetState::Pending);
        if !(is_cached && matches!(problem, TargetProblem::Unreadable { .. })) {
            self.cache.apply_target_problem(id, problem);
        }
    }

    /// Starts and stops watches so that they match `targets`.
    fn update_watches(
        self: &Arc<Self>,
        targets: HashMap<Arc<ScaleResource>, TargetIds>,
        watched: &mut HashMap<Arc<ScaleResource>, WatchedResource>,
        tasks: &mut JoinSet<()>,
        shutdown: &CancellationToken,
    ) {
        for (_, unused) in watched.extract_if(|resource, _| !targets.contains_key(resource)) {
            unused.stop.cancel();
        }
        for (scale_resource, targets) in targets {
            if let Some(known) = watched.get(&scale_resource) {
                let former = known.resource.replace_targets(targets.clone());
                // The watch may have reported these objects before they became targets. It does not repeat them.
                let added = targets
                    .into_iter()
                    .filter(|(object, ids)| former.get(object) != Some(ids));
                known.resource.request_read(added.map(|(object, _)| object));
                continue;
            }
            let resource = Arc::new(TargetResource::new(scale_resource.clone(), targets));
            let stop = shutdown.child_token();
            self.start(&resource, tasks, &stop);
            watched.insert(scale_resource, WatchedResource { resource, stop });
        }
    }

    fn start(
        self: &Arc<Self>,
        resource: &Arc<TargetResource>,
        tasks: &mut JoinSet<()>,
        stop: &CancellationToken,
    ) {
        for namespace in self.scope.namespaces() {
            let (this, resource, stop) = (self.clone(), resource.clone(), stop.clone());
            tasks.spawn(async move {
                if resource.is_workload() {
                    this.watch::<PartialWorkload>(resource, namespace, stop)
                        .await;
                } else {
                    this.watch::<DynamicObject>(resource, namespace, stop).await;
                }
            });
        }
        let (this, resource, stop) = (self.clone(), resource.clone(), stop.clone());
        tasks.spawn(async move { this.run_reader(resource, stop).await });
    }

    async fn watch<K>(
        &self,
        resource: Arc<TargetResource>,
        namespace: Option<Arc<str>>,
        stop: CancellationToken,
    ) where
        K: TargetObject<DynamicType = ApiResource, Scope = DynamicResourceScope>,
        K: Clone + DeserializeOwned + Debug + Send + 'static,
    {
        let api = dynamic_api::<K>(&self.client, namespace.as_deref(), &resource.api_resource());
        let (name, now) = (resource.resource.watch_name(), self.clock.boottime());
        let age = self.cache.add_watch(name.into(), namespace.clone(), now);
        let mut handler = TargetWatch::<K>::new(self.cache.clone(), resource, namespace);
        run_watch(Watch::new(api, age), &mut handler, &*self.clock, &stop).await;
    }
}

//! Repairs the EndpointSlices of routes while this replica has no lease, and has heard from no leader for the length of one.
//!
//! Any replica sends routes, and so lets a rollout replace the interceptors. So any replica has to be able to remove their addresses.
//!
//! Several may do that at once, also beside a leader that they cannot reach. They do not fight, because a repair is only what a
//! leader would write too, and none undoes a newer write: the watches only raise a suspicion, the addresses come from a new list of
//! the interceptors, and the write names a version of the slice from before that list. Only the slice of a pod that is no longer ready
//! is deleted on the word of the watches. If that was wrong, the leader creates it again.
//!
//! No slice is created or moved to the port of its namespace, and no bypass begins. Those are decisions of a leader.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use neap_cluster::partial::{PartialPod, PodConverter};
use neap_cluster::{ApiError, PodInfo};
use neap_kube_access::{BypassSlice, SliceEndpoint};
use neap_limits::{Backoff, FairQueue};
use neap_units::ObjectKey;
use neap_units::clock::BootTime;

use crate::backend::Backend;
use crate::bypass::Bypass;
use crate::controller::BypassController;
use crate::interceptors::lists_pods;
use crate::names;
use crate::route_service::{self, SliceId};
use crate::route_services::MAX_WRITES;
use crate::slice::{self, Slice};

/// Time between two passes. A slice is repaired in the second one that finds it wrong, so a leader is usually faster.
const INTERVAL: Duration = Duration::from_millis(500);

/// The time between attempts that repair nothing.
const BACKOFF: Backoff = Backoff::new(INTERVAL, Duration::from_secs(8));

enum Repair {
    Update(Slice),
    Delete,
}

/// A slice that differs from what the watches say.
#[derive(Default)]
struct Suspect {
    /// `None` during an attempt.
    due: Option<BootTime>,
    pause: Duration,
}

/// The name of a slice, and its `resourceVersion`.
type Version = (ObjectKey, String);

pub(crate) struct StandIn<'a>(pub(crate) &'a BypassController);

impl StandIn<'_> {
    /// Runs until it is dropped.
    pub(crate) async fn run(&self) {
        let clock = &self.0.clock;
        let mut suspects = HashMap::new();
        let mut queue = FairQueue::<Arc<str>, (Version, Repair)>::new(MAX_WRITES);
        let (mut checks, mut writes) = (FuturesUnordered::new(), FuturesUnordered::new());
        let mut next_pass = clock.boottime();
        loop {
            tokio::select! {
                () = clock.sleep_until(next_pass), if checks.is_empty() => {
                    let due = self.find_due(&mut suspects);
                    if !due.is_empty() {
                        checks.push(self.check(due));
                    }
                    next_pass = clock.boottime() + INTERVAL;
                }
                Some(checked) = checks.next() => {
                    for (version, repair) in checked {
                        match repair {
                            Some(repair) => queue.push(&version.0.namespace.clone(), (version, repair)),
                            None => self.end_attempt(&mut suspects, version.0, false),
                        }
                    }
                }
                Some(written) = writes.next() => {
                    let (name, is_repaired): (ObjectKey, bool) = written;
                    queue.free_slot(&name.namespace);
                    self.end_attempt(&mut suspects, name, is_repaired);
                }
            }
            while let Some((_, (version, repair))) = queue.take_slot() {
                writes.push(self.write(version, repair));
            }
        }
    }

    /// Updates the `suspects`, and begins an attempt for those that it returns.
    fn find_due(&self, suspects: &mut HashMap<ObjectKey, Suspect>) -> Vec<Version> {
        if !self.0.cache.is_synced() {
            return Vec::new();
        }
        let (namespace, selector) = &self.0.interceptors;
        let wrong = self.repairs(self.0.cache.pods_matching(namespace, selector));
        suspects.retain(|name, suspect| suspect.due.is_none() || wrong.contains_key(name));
        let (slices, now) = (self.0.slices.borrow(), self.0.clock.boottime());
        let mut due = Vec::new();
        for name in wrong.into_keys() {
            let suspect = suspects.entry(name.clone()).or_insert(Suspect {
                due: Some(now + INTERVAL),
                pause: Duration::ZERO,
            });
            if let Some(version) = slices.versions.get(&name)
                && suspect.due.take_if(|due| *due <= now).is_some()
            {
                due.push((name, version.clone()));
            }
        }
        due
    }

    fn end_attempt(
        &self,
        suspects: &mut HashMap<ObjectKey, Suspect>,
        name: ObjectKey,
        is_repaired: bool,
    ) {
        let suspect = suspects.entry(name).or_default();
        suspect.pause = if is_repaired {
            INTERVAL
        } else {
            BACKOFF.after(suspect.pause)
        };
        suspect.due = Some(self.0.clock.boottime() + suspect.pause);
    }

    /// Returns the repair that each slice needs according to the API server.
    async fn check(&self, due: Vec<Version>) -> Vec<(Version, Option<Repair>)> {
        let mut repairs = match self.list_interceptors().await {
            Ok(interceptors) => self.repairs(interceptors),
            Err(error) => {
                tracing::warn!(%error, "no leader, and cannot list the interceptors: the Services of routes may have stale addresses");
                HashMap::new()
            }
        };
        let with_repair = |version: Version| {
            let repair = repairs.remove(&version.0);
            (version, repair)
        };
        let checked: Vec<_> = due.into_iter().map(with_repair).collect();
        let slices = checked.iter().flat_map(|(_, repair)| repair).count();
        if slices > 0 {
            tracing::info!(slices, "no leader: repairing the EndpointSlices of routes");
        }
        checked
    }

    async fn list_interceptors(&self) -> Result<Vec<Arc<PodInfo>>, ApiError> {
        let (namespace, selector) = &self.0.interceptors;
        let path = format!("/api/v1/namespaces/{namespace}/pods");
        let api = &self.0.route_service_api;
        let pods: Vec<PartialPod<false>> = api.list_matching(&path, selector).await?;
        let mut converter = PodConverter::default();
        let pods = pods.iter().filter_map(|pod| converter.convert(pod));
        Ok(pods.map(Arc::new).collect())
    }

    /// Returns the slices that are wrong if these are the `interceptors`.
    fn repairs(&self, interceptors: Vec<Arc<PodInfo>>) -> HashMap<ObjectKey, Repair> {
        let (cache, now) = (&self.0.cache, self.0.clock.boottime());
        let interceptors = self.0.with_ports(interceptors, None);
        let is_outdated = cache.has_outdated_routes(now);
        let outdated = cache.namespaces_with_outdated_routes(now);

        let slices = self.0.slices.borrow();
        let mut repairs = HashMap::new();
        for (name, shown) in &slices.by_name {
            let wanted = if let Some(id) = SliceId::parse(name) {
                let entrance = interceptors.entrance(&name.namespace, Some(shown));
                let has_target_ref = self.0.route_service_target_ref;
                Some(route_service::with_interceptors(
                    &id,
                    shown,
                    &entrance,
                    has_target_ref,
                ))
            } else if let Some(route) = names::route_of(name)
                && names::slice_of(&route) == *name
            {
                let bypass = Bypass::find(
                    &route,
                    cache,
                    &slices,
                    &interceptors,
                    self.0.bypass_target_ref,
                );
                let mut lacks_pods = false;
                if !is_outdated && !outdated.contains(&route.namespace) {
                    let of_ready_pods = self.slices_of_ready_pods(&bypass);
                    let existing = bypass.pod_slices.keys();
                    let stale = existing.filter(|name| !of_ready_pods.contains(name));
                    repairs.extend(stale.map(|name| (name.clone(), Repair::Delete)));
                    let exists = |name| bypass.pod_slices.contains_key(name);
                    lacks_pods = !bypass.has_selector()
                        && (of_ready_pods.is_empty() || !of_ready_pods.iter().all(exists));
                }
                slice_of_bypass(&bypass, shown, lacks_pods)
            } else {
                None
            };
            if let Some(wanted) = wanted.filter(|wanted| !leads_alike(&wanted.content, shown)) {
                repairs.insert(name.clone(), Repair::Update(wanted));
            }
        }
        repairs
    }

    fn slices_of_ready_pods(&self, bypass: &Bypass) -> HashSet<ObjectKey> {
        let (pods, _) = bypass.pods(&self.0.cache);
        let ready = pods.iter().filter(|endpoint| endpoint.is_ready);
        ready
            .map(|endpoint| names::slice_of_pod(&bypass.name, endpoint.pod.uid.as_str()))
            .collect()
    }

    /// Returns whether the slice is repaired.
    async fn write(&self, (name, version): Version, repair: Repair) -> (ObjectKey, bool) {
        let result = match repair {
            Repair::Update(slice) => {
                slice
                    .update(&self.0.route_service_api.for_any_replica(), &version)
                    .await
            }
            Repair::Delete => slice::delete(&self.0.api.for_any_replica(), &name).await,
        };
        if let Err(error) = &result {
            // With several replicas, all but the first get a conflict.
            tracing::info!(slice = %name, %error, "an EndpointSlice was not repaired");
        }
        (name, result.is_ok())
    }
}

/// Returns the slice of a route with a bypass, or `None` if the one that is `shown` has to stay.
///
/// It keeps its path, unless the Service `lacks_pods` that are ready. It then leads to the interceptors, which know all pods.
fn slice_of_bypass(bypass: &Bypass, shown: &BypassSlice, lacks_pods: bool) -> Option<Slice> {
    let lists_pods = lists_pods(shown);
    let backend = match (shown.leads_to_pods, bypass.entrance.pods.is_empty()) {
        (true, true) if lists_pods => return None,
        (true, true) => Backend::Pods,
        (true, false) if !lacks_pods && !lists_pods => Backend::Pods,
        _ => Backend::Interceptors,
    };
    Slice::of_route(bypass, backend).ok()
}

/// Ignores `targetRef`, because replicas have different settings during an upgrade.
fn leads_alike(a: &BypassSlice, b: &BypassSlice) -> bool {
    let essence = |endpoint: &SliceEndpoint| (endpoint.address, endpoint.state);
    let (of_a, of_b) = (a.endpoints.iter(), b.endpoints.iter());
    let number = |(_, number): &(String, u16)| *number;
    let has_same_ports = a.ports.iter().map(number).eq(b.ports.iter().map(number));
    a.leads_to_pods == b.leads_to_pods
        && (has_same_ports || a.endpoints.is_empty())
        && of_a.map(essence).eq(of_b.map(essence))
}

//! Keeps the EndpointSlices of all Services `NAME-neap` current.
//!
//! Only differences from the watch are written, so a new leader rewrites nothing. A change of the interceptors changes every
//! slice, and has to be written before a stopping one closes its port. So such a change also ends the pause
//! after a failure.

use std::sync::Arc;
use std::time::Duration;

use neap_api::http::NamespacePorts;
use neap_cluster::{ApiError, ClusterCache, ObjectKind};
use neap_control::{ApiClient, Control, Controller, Next, Queue};
use neap_kube_access::BypassSlices;
use neap_limits::Backoff;
use neap_units::clock::{BootTime, Clock};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::bypass::route_named;
use crate::event;
use crate::interceptors::Interceptors;
use crate::pass::INTERVAL;
use crate::route_service::{self, SliceId};
use crate::slice::{self, RETRY_INTERVAL, Slice};

/// Requests in flight. One namespace gets at most half of them.
pub(crate) const MAX_WRITES: usize = 64;

/// The time between repeated writes. It stays short, because the slice may have a stale address.
const BACKOFF: Backoff = Backoff::new(RETRY_INTERVAL, Duration::from_secs(16));

/// Time after which an Event shows that a Service still lacks the port of its namespace.
const PORT_WAIT: Duration = Duration::from_secs(30);

/// See [`route_service::wanted`].
type Wanted = Result<Option<Slice>, String>;

pub(crate) struct RouteServices<'a> {
    pub(crate) api: &'a ApiClient,
    pub(crate) control: &'a Control,
    pub(crate) cache: &'a ClusterCache,
    pub(crate) slices: &'a watch::Receiver<BypassSlices>,
    /// That of the interceptors.
    pub(crate) own_namespace: &'a str,
    pub(crate) read_interceptors: &'a (dyn Fn() -> Interceptors + Sync),
    pub(crate) has_target_ref: bool,
    pub(crate) clock: &'a dyn Clock,
    /// As of the last pass.
    pub(crate) interceptors: Mutex<Arc<Interceptors>>,
}

/// A slice that may not be as it should.
#[derive(Default)]
pub(crate) struct Pending {
    last: Option<Attempt>,
    /// The message of the last Event.
    reported: Option<String>,
    lacks_port_since: Option<BootTime>,
}

struct Attempt {
    wanted: Wanted,
    started: BootTime,
    /// Time until the same write may be repeated.
    interval: Duration,
}

impl Controller for RouteServices<'_> {
    const NAME: &'static str = "route_services";
    const SLOTS: usize = MAX_WRITES;

    type Key = SliceId;
    type Memory = Pending;

    async fn watch(&self, queue: &Queue<SliceId>) {
        let (mut objects, mut slices) = (self.cache.watch_route_objects(), self.slices.clone());
        objects.mark_changed();
        loop {
            let interceptors = Arc::new((self.read_interceptors)());
            let former = std::mem::replace(&mut *self.interceptors.lock(), interceptors.clone());
            let have_objects_changed = objects.borrow_and_update().has_changed();
            let have_slices_changed = slices.borrow_and_update().has_changed();
            if have_objects_changed || have_slices_changed || former != interceptors {
                queue.wake_all(self.possible_slices());
            }
            queue.sleep(INTERVAL).await;
        }
    }

    async fn reconcile(&self, id: &SliceId, pending: &mut Pending) -> Result<Next, ApiError> {
        if !self.are_inputs_known(&id.route.namespace) {
            return Ok(Next::After(INTERVAL));
        }
        let (wanted, is_shown, lacks_port) = self.compare(id);
        let now = self.clock.boottime();
        let interval = match &pending.last {
            // The watch may not show the last write yet.
            Some(last) if last.wanted != wanted => RETRY_INTERVAL,
            _ if is_shown && lacks_port => return Ok(self.wait_for_port(id, pending, now)),
            _ if is_shown => return Ok(Next::Done),
            Some(last) if now < last.started + last.interval => {
                return Ok(Next::After((last.started + last.interval).since(now)));
            }
            Some(last) => BACKOFF.after(last.interval),
            None => RETRY_INTERVAL,
        };
        pending.last = Some(Attempt {
            wanted: wanted.clone(),
            started: now,
            interval,
        });
        self.write(id, wanted, &mut pending.reported).await;
        Ok(Next::After(INTERVAL))
    }
}

impl RouteServices<'_> {
    /// Returns the slices that exist, and both of each route that has the Service.
    fn possible_slices(&self) -> Vec<SliceId> {
        let mut ids = Vec::new();
        for (id, _) in self.cache.routes() {
            let service = route_service::service_of(&id.object);
            if self.cache.service(&service).is_some() {
                ids.extend([false, true].map(|is_ipv6| SliceId {
                    route: id.object.clone(),
                    is_ipv6,
                }));
            }
        }
        let slices = self.slices.borrow();
        ids.extend(slices.by_name.keys().filter_map(SliceId::parse));
        ids
    }

    /// An object that has not been listed must not count as deleted, and outdated pods must not replace newer ones.
    fn are_inputs_known(&self, namespace: &Arc<str>) -> bool {
        let are_slices_known = self.slices.borrow().are_known(namespace);
        let own_namespace = Arc::from(self.own_namespace);
        if !self
            .cache
            .has_current_pods(&own_namespace, self.clock.boottime())
        {
            return false;
        }
        let access = self.cache.watch_access();
        let access = access.borrow();
        are_slices_known
            && access.knows_routes_of(namespace)
            && !access.is_unlisted(ObjectKind::Pods, &own_namespace)
    }

    /// Returns what the slice should be, whether the watch shows that, and whether it lacks the port of its namespace.
    fn compare(&self, id: &SliceId) -> (Wanted, bool, bool) {
        let shown = self.slices.borrow().by_name.get(&id.name()).cloned();
        let interceptors = self.interceptors.lock().clone();
        let entrance = interceptors.entrance(&id.route.namespace, shown.as_deref());
        let wanted = route_service::wanted(
            id,
            shown.as_deref(),
            &entrance,
            self.has_target_ref,
            self.cache,
        );
        let is_shown = wanted
            .as_ref()
            .is_ok_and(|slice| slice.as_ref().map(|slice| &slice.content) == shown.as_deref());
        let lacks_port = shown.is_some() && interceptors.lack_port_for(&entrance);
        (wanted, is_shown, lacks_port)
    }

    /// A port usually takes less than a second, so only a long wait is reported.
    fn wait_for_port(&self, id: &SliceId, pending: &mut Pending, now: BootTime) -> Next {
        let waited = now.since(*pending.lacks_port_since.get_or_insert(now));
        if waited < PORT_WAIT {
            return Next::After(PORT_WAIT.saturating_sub(waited));
        }
        let problem = format!(
            "Service {:?} lacks the port of its namespace: check that the ConfigMap {} in Neap's namespace has one, and the logs of the interceptors",
            route_service::service_of(&id.route).name,
            NamespacePorts::CONFIG_MAP
        );
        self.report(id, problem, &mut pending.reported);
        Next::WhenWoken
    }

    /// Writes or deletes a slice, and reports a refusal unless it is already `reported`.
    async fn write(&self, id: &SliceId, wanted: Wanted, reported: &mut Option<String>) {
        let result = match wanted {
            Ok(Some(slice)) => slice.apply(self.api).await,
            Ok(None) => slice::delete(self.api, &id.name()).await,
            Err(problem) => Err(ApiError::Refused(problem)),
        };
        let problem = match result {
            Ok(()) => {
                *reported = None;
                return;
            }
            Err(ApiError::Refused(problem)) => problem,
            // An Event for each route would add to the API server's trouble.
            Err(error) => {
                tracing::warn!(slice = %id.name(), %error, "cannot write an EndpointSlice");
                return;
            }
        };
        self.report(id, problem, reported);
    }

    fn report(&self, id: &SliceId, problem: String, reported: &mut Option<String>) {
        if reported.as_ref() != Some(&problem) {
            tracing::warn!(slice = %id.name(), problem, "cannot write an EndpointSlice");
            if let Some(entry) = route_named(&id.route, self.cache) {
                event::warn(
                    self.control,
                    &id.route,
                    &entry,
                    "ServiceFailed",
                    problem.clone(),
                );
            }
        }
        *reported = Some(problem);
    }
}

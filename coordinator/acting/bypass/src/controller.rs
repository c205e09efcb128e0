//! The loop over all routes with a bypass. It also runs that over the Services `NAME-neap`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use neap_cluster::{ClusterCache, PodInfo, Selector, ServiceInfo};
use neap_consensus::{Consensus, LeaderView};
use neap_control::{ApiClient, Control};
use neap_kube_access::BypassSlices;
use neap_signals::requests::OpenPorts;
use neap_signals::{SamplingPlan, SignalStore};
use neap_units::ObjectKey;
use neap_units::clock::Clock;
use tokio::sync::watch;

use crate::bypass::Bypass;
use crate::interceptors::Interceptors;
use crate::limits::{Usage, WriteBudget};
use crate::names;
use crate::pass::{Calls, INTERVAL, Pass};
use crate::port_assigner::PortAssigner;
use crate::route::RouteState;
use crate::route_services::RouteServices;
use crate::sampling::SampledPods;
use crate::stand_in::StandIn;

/// Maximum time for the last writes of a leader that stops.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Writes the endpoints of the Services of routes while this replica leads, and repairs them while it knows none with a lease.
pub struct BypassController {
    /// The API server.
    pub api: ApiClient,
    /// Writes the EndpointSlices of routes. A 429 for a pod's slice must not delay a return to the interceptors.
    pub route_slice_api: ApiClient,
    /// Writes the EndpointSlices of the Services `NAME-neap`, which all change at once.
    pub route_service_api: ApiClient,
    /// Has the lease, and takes the Events.
    pub control: Control,
    /// Routes, Services and pods.
    pub cache: Arc<ClusterCache>,
    /// The EndpointSlices that exist.
    pub slices: watch::Receiver<BypassSlices>,
    /// The connections of pods, and the requests of routes.
    pub store: Arc<SignalStore>,
    /// What the agents have to sample.
    pub sampling_plan: Arc<SamplingPlan>,
    /// Namespace and selector of the interceptors' pods.
    pub interceptors: (String, Selector),
    /// Number of namespaces that may get a port at the interceptors. With 0, all Services use the shared ports.
    pub namespace_ports: u16,
    /// Without it, no EndpointSlice of a bypass is created, and those that exist lead to the interceptors.
    pub is_enabled: bool,
    /// Whether the endpoints of `NAME-bypass` name their pods. Cloud load balancers need that; Istio's ambient mode skips them.
    pub bypass_target_ref: bool,
    /// The same for `NAME-neap`.
    pub route_service_target_ref: bool,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

/// What outlasts a tenure, because it has to be withdrawn later.
#[derive(Debug, Default)]
struct State {
    routes: HashMap<ObjectKey, RouteState>,
    sampled: SampledPods,
}

impl BypassController {
    /// Returns two futures. The first one does the work until it is dropped. The second one is for a replica that stops and
    /// still leads: it deletes the EndpointSlices of pods, which would not follow their readiness.
    pub fn start(
        self,
        consensus: Consensus,
        leader_view: watch::Receiver<LeaderView>,
    ) -> (impl Future<Output = ()>, impl Future<Output = ()>) {
        let (leave, leaving) = watch::channel(false);
        let clock = self.clock.clone();
        let running = async move {
            let has_leader = || has_working_leader(&consensus, &leader_view.borrow());
            tokio::join!(self.run(leaving), self.stand_in(has_leader));
            std::future::pending().await
        };
        let leaving = async move {
            leave.send_replace(true);
            tokio::select! {
                () = leave.closed() => {}
                () = clock.sleep_until(clock.boottime() + LEAVE_TIMEOUT) => {}
            }
        };
        (running, leaving)
    }

    /// Ends once `leaving` is set and nothing is left to write.
    async fn run(&self, mut leaving: watch::Receiver<bool>) {
        let (lease, has_left) = (&self.control.lease, leaving.clone());
        let may_write = || lease.has_tenure() && self.cache.is_synced();
        let leading = async {
            self.cache.wait_until_synced().await;
            let mut state = State::default();
            while (lease
                .in_next_tenure(self.lead(&mut state, &mut leaving))
                .await)
                .is_none()
            {}
        };
        tokio::select! {
            () = leading => {}
            () = self.wait_until(|| *has_left.borrow() && !may_write()) => {}
        }
    }

    async fn stand_in(&self, has_leader: impl Fn() -> bool) {
        let stand_in = StandIn(self);
        loop {
            self.wait_until(|| !has_leader()).await;
            tokio::select! {
                () = Box::pin(stand_in.run()) => {}
                () = self.wait_until(&has_leader) => {}
            }
        }
    }

    async fn wait_until(&self, holds: impl Fn() -> bool) {
        while !holds() {
            let next_check = self.clock.boottime() + INTERVAL;
            self.clock.sleep_until(next_check).await;
        }
    }

    async fn lead(&self, state: &mut State, leaving: &mut watch::Receiver<bool>) {
        let services = RouteServices {
            api: &self.route_service_api,
            control: &self.control,
            cache: &self.cache,
            slices: &self.slices,
            own_namespace: &self.interceptors.0,
            read_interceptors: &|| self.watched_interceptors(),
            has_target_ref: self.route_service_target_ref,
            clock: self.clock.as_ref(),
            interceptors: Default::default(),
        };
        let ports = PortAssigner(self);
        tokio::select! {
            () = self.switch_bypasses(state, leaving) => {}
            () = self.control.serve(&services) => {}
            () = self.control.serve(&ports) => {}
        }
    }

    /// Ends once `leaving` is set and all is written.
    async fn switch_bypasses(&self, state: &mut State, leaving: &mut watch::Receiver<bool>) {
        // Another leader may have written meanwhile.
        state
            .routes
            .values_mut()
            .for_each(|route| *route = RouteState::default());
        let mut calls = Calls::new();
        let (mut objects, mut slices) = (self.cache.watch_route_objects(), self.slices.clone());
        objects.mark_changed();
        loop {
            let have_slices_changed = slices.borrow_and_update().has_changed();
            if objects.borrow_and_update().has_changed() || have_slices_changed {
                self.find_routes(&mut state.routes);
            }
            let is_leaving = *leaving.borrow_and_update();
            self.update_routes(state, is_leaving, &calls);
            if is_leaving && calls.is_empty() {
                return;
            }
            let next_pass = self.clock.boottime() + INTERVAL;
            loop {
                tokio::select! {
                    () = self.clock.sleep_until(next_pass) => break,
                    Ok(()) = leaving.changed() => break,
                    Some(written) = calls.next() => {
                        if let Some(written) = written
                            && let Some(route) = state.routes.get_mut(&written.route)
                        {
                            route.finish_write(written);
                        }
                        if is_leaving && calls.is_empty() {
                            break;
                        }
                    }
                }
            }
        }
    }

    /// Adds the routes that have a bypass, and removes those that have none.
    fn find_routes(&self, states: &mut HashMap<ObjectKey, RouteState>) {
        // Clients still use the Service when the annotation is removed, or the bypass is turned off.
        let mut names: Vec<_> = self
            .slices
            .borrow()
            .by_name
            .keys()
            .filter_map(names::route_of)
            .collect();
        for (id, entry) in self.cache.routes() {
            let route = entry.route.as_deref();
            let is_used = |service: ServiceInfo| match &service.selector {
                None => self.is_enabled,
                // Requests reach the route's pods through it, so they have to be counted.
                Some(selector) => route.is_some_and(|route| {
                    let name = route.service.name.as_str();
                    let origin = ObjectKey::new(id.object.namespace.clone(), name);
                    let is_same = |origin: ServiceInfo| origin.selector.as_ref() == Some(selector);
                    origin != names::service_of(&id.object)
                        && self.cache.service(&origin).is_some_and(is_same)
                }),
            };
            let service = self.cache.service(&names::service_of(&id.object));
            if route.is_some_and(|route| route.annotations.bypasses_when_warm)
                || service.is_some_and(is_used)
            {
                names.push(id.object);
            }
        }
        let mut former = std::mem::take(states);
        for name in names {
            let state = former.remove(&name);
            states
                .entry(name)
                .or_insert_with(|| state.unwrap_or_default());
        }
        let (requests, now) = (self.store.requests(), self.clock.boottime());
        for name in former.keys() {
            requests.set_requests_at_pods(name, 0, 0, now);
        }
    }

    fn update_routes<'a>(&'a self, state: &mut State, is_leaving: bool, calls: &Calls<'a>) {
        if state.routes.is_empty() && state.sampled.is_empty() {
            return;
        }
        let mut namespaces = HashMap::<Arc<str>, Usage>::new();
        for (name, route) in &state.routes {
            *namespaces.entry(name.namespace.clone()).or_default() += route.usage();
        }
        let interceptors = self.watched_interceptors();
        let pass = Pass {
            api: &self.api,
            route_slice_api: &self.route_slice_api,
            control: &self.control,
            cache: &self.cache,
            store: &self.store,
            clock: self.clock.as_ref(),
            is_enabled: self.is_enabled,
            now: self.clock.boottime(),
            has_ready_interceptor: interceptors.has_ready_pod(),
            is_leaving,
            pod_writes: WriteBudget::new(namespaces.values().copied()),
            calls,
        };
        let mut sampled = SampledPods::default();
        for (name, route) in &mut state.routes {
            let bypass = Bypass::find(
                name,
                &self.cache,
                &self.slices.borrow(),
                &interceptors,
                self.bypass_target_ref,
            );
            let usage = namespaces.entry(name.namespace.clone()).or_default();
            *usage -= route.usage();
            route.update(&bypass, *usage, &mut sampled, &pass);
            *usage += route.usage();
        }
        state.sampled.replace(sampled, &self.sampling_plan);
    }

    /// Returns the interceptors as the leader knows them.
    pub(crate) fn watched_interceptors(&self) -> Interceptors {
        let (namespace, selector) = &self.interceptors;
        let pods = self.cache.pods_matching(namespace, selector);
        self.with_ports(pods, Some(self.store.requests().open_ports()))
    }

    pub(crate) fn with_ports(
        &self,
        pods: Vec<Arc<PodInfo>>,
        open: Option<OpenPorts>,
    ) -> Interceptors {
        let ports =
            (self.namespace_ports > 0).then(|| self.cache.namespace_ports().unwrap_or_default());
        Interceptors::new(pods, ports, open)
    }
}

/// Returns whether the leader can be expected to write. The view alone names a lost one for longer than an interceptor takes to stop.
fn has_working_leader(consensus: &Consensus, view: &LeaderView) -> bool {
    if view.leadership.is_self {
        return consensus.lease().is_some();
    }
    let is_recent = |ago| ago < consensus.timings().lease;
    // After a restart, the view names the leader of the stored vote.
    view.leadership.leader.is_some() && consensus.status().last_contact.is_some_and(is_recent)
}

#[cfg(test)]
#[path = "controller_test.rs"]
mod tests;

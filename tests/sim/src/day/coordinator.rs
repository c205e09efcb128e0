//! What the coordinators of a day have in addition: their real clients for scales, status and Events, the route controller,
//! and the controller of the routes' EndpointSlices.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use neap_bypass::BypassController;
use neap_consensus::Timings;
use neap_control::{ApiClient, LeaderLease};
use neap_kube::{KubeScaler, RouteController};
use neap_kube_access::{Discovery, ObjectWatcher, Scope};
use neap_service::{INTERCEPTORS, Ports, Service, ServiceConfig};
use neap_triggers::TriggerContext;
use tokio::sync::watch;

use super::source::{Usage, trigger_type};
use crate::ports::Client;
use crate::stateful_set::OWN_NAMESPACE;

/// With the longest lease there are the fewest heartbeats, which would take most of the CPU time.
pub(crate) const LEASE: Duration = Timings::LONGEST_LEASE;

const POD_NAME: &str = "coordinator";

pub(crate) fn configure(config: &mut ServiceConfig, is_alone: bool) {
    config.consensus.timings.heartbeat = LEASE / 4;
    config.consensus.snapshot_every = neap_consensus::Config::SNAPSHOT_EVERY;
    config.decide = neap_decider::DeciderSettings::default();
    if is_alone {
        config.consensus.peer = None;
    }
}

/// Replaces the ports that know only the targets of the scenarios. Returns the trigger types.
pub(crate) fn connect(
    ports: &mut Ports,
    client: &Arc<Client>,
    discovery: Arc<Discovery>,
    lease: &LeaderLease,
) -> TriggerContext {
    let scaler = KubeScaler::new(
        client.kube_client(),
        discovery,
        ports.clock.clone(),
        POD_NAME,
    );
    ports.scaler = Arc::new(scaler);
    ports.status_writer = Arc::new(api_client(client, lease));
    ports.usage = Some(Arc::new(Usage(client.clone())));
    TriggerContext::new([trigger_type(client.net.clone(), client.host, client.bug)])
}

/// Sets `sends_routes` when the real `RouteFollower` would send its first routes.
pub(crate) fn start_tasks(service: &mut Service, client: &Client, sends_routes: Arc<AtomicBool>) {
    let lacks_interceptors = watch::Sender::new(Some(false)).subscribe();
    let (cache, clock) = (service.cache.clone(), Arc::new(client.clock.clone()));
    let control = service.control.clone();
    let controller = RouteController::new(
        api_client(client, &control.lease),
        control,
        cache,
        lacks_interceptors,
        clock,
    );
    service.spawn_controller(controller);
    start_bypass(service, client);
    let (cache, clock) = (service.cache.clone(), client.clock.clone());
    service.spawn_until_stopped("routes", async move {
        cache.wait_until_synced().await;
        cache.wait_for_groups(&clock).await;
        sends_routes.store(true, Ordering::Relaxed);
        std::future::pending().await
    });
}

/// Wired as in `coordinator/src/controllers.rs`.
fn start_bypass(service: &mut Service, client: &Client) {
    let clock = Arc::new(client.clock.clone());
    let watcher = ObjectWatcher {
        client: client.kube_client(),
        scope: Scope::Cluster,
        cache: service.cache.clone(),
        clock: clock.clone(),
        stop: service.stop.clone(),
    };
    let (sender, slices) = watch::channel(Default::default());
    service.spawn("EndpointSlice watches", watcher.watch_bypass_slices(sender));
    let api = || api_client(client, &service.control.lease);
    let controller = BypassController {
        api: api(),
        route_slice_api: api(),
        route_service_api: api(),
        control: service.control.clone(),
        cache: service.cache.clone(),
        slices,
        store: service.store.clone(),
        sampling_plan: service.wanted.clone(),
        interceptors: (OWN_NAMESPACE.into(), INTERCEPTORS.parse().unwrap()),
        namespace_ports: 0,
        is_enabled: false,
        bypass_target_ref: false,
        route_service_target_ref: false,
        clock,
    };
    let (running, leaving) =
        controller.start(service.consensus.clone(), service.leader_view.clone());
    service.spawn_until_stopped("bypass controller", running);
    service.before_stop(leaving);
}

fn api_client(client: &Client, lease: &LeaderLease) -> ApiClient {
    let clock = Arc::new(client.clock.clone());
    ApiClient::new(client.kube_client(), clock, POD_NAME, lease.clone())
}

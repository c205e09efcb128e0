//! Runs a coordinator's service with the real tasks that replace members and recover the cluster.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use neap_consensus::ports::Storage;
use neap_kube::{ApiServerProbe, LeaderLabeler};
use neap_kube_access::StatefulSetClient;
use neap_membership::{
    Exit, LeaseLimiter, Policy, Reconciler, annotate_own_pod, label_while_needed, recover,
};
use neap_service::Service;
use neap_units::clock::Clock;
use tokio_util::sync::CancellationToken;

use crate::ports::Client;
use crate::sim::COORDINATORS;
use crate::stateful_set::{NAME, OWN_NAMESPACE, pod_name};
use crate::stream::address;

/// Why a service has ended without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Shutdown,
    /// The cluster was recovered from its log, which the next service opens at once.
    Recovered,
}

/// Starts the task that moves leadership away from a coordinator that cannot read the API server.
pub(crate) fn probe_api_server(service: &mut Service, client: &Client) {
    let probe = ApiServerProbe::new(
        client.kube_client(),
        service.cache.clone(),
        service.consensus.clone(),
        Arc::new(client.clock.clone()),
    );
    service.spawn("API server probe", probe.run(service.stop.clone()));
}

/// Runs the service of the pod with this ordinal, wired as in `coordinator/src/kubernetes.rs`.
pub(crate) async fn run_member(
    mut service: Service,
    client: &Client,
    ordinal: usize,
    shutdown: CancellationToken,
) -> Result<End, String> {
    let clock: Arc<dyn Clock> = Arc::new(client.clock.clone());
    let (name, consensus) = (pod_name(ordinal), service.consensus.clone());
    let set = StatefulSetClient::new(client.kube_client(), clock.clone(), OWN_NAMESPACE, NAME);
    let limiter = LeaseLimiter::new(consensus.clone(), set.clone(), &name, clock.clone());
    service.spawn_until_stopped("standing", limiter.run());
    let labeler = LeaderLabeler::new(client.kube_client(), clock.clone(), OWN_NAMESPACE, &name);
    let publishing = labeler.run(
        service.leader_view.clone(),
        consensus.clone(),
        service.stop.clone(),
    );
    service.spawn("leader labeler", publishing);
    let annotating = annotate_own_pod(consensus.clone(), set.clone(), name.clone(), clock.clone());
    let labeling = label_while_needed(consensus.clone(), set.clone(), name.clone(), clock.clone());
    let (reader, stop) = (set.clone(), service.stop.clone());
    service.spawn_until_stopped("own pod", async move {
        // From its first list of pods, the client learns which one is its own.
        Box::pin(reader.wait_for_bootstrap_pods(&stop)).await;
        tokio::join!(annotating, labeling);
    });
    let policy = Policy::new(&name, 0..i32::try_from(COORDINATORS).unwrap());
    let reconciler = Reconciler::new(consensus, set, policy, clock);
    let exit = Arc::new(OnceLock::new());
    let requested = exit.clone();
    // The end of this task stops the service.
    service.spawn_until_stopped("membership reconciler", async move {
        let exit = Box::pin(reconciler.run()).await;
        requested.get_or_init(|| exit);
    });

    let result = service.run_until(shutdown).await;
    let Some(Exit::Recover(request)) = exit.get() else {
        result.map_err(|error| error.to_string())?;
        return Ok(End::Shutdown);
    };
    let storage = Storage::Memory(client.disk.clone());
    let address = address(ordinal).to_string();
    recover(request, &storage, Path::new(""), &name, &address)
        .map_err(|error| error.to_string())?;
    Ok(End::Recovered)
}

//! Records on this replica's pod that a member of the cluster runs in it.
//!
//! Other replicas recognise a new pod by the missing annotation: see [`super::recovery`].

use std::sync::Arc;
use std::time::Duration;

use neap_consensus::Consensus;
use neap_kube_access::StatefulSetClient;
use neap_units::clock::Clock;

/// Delay after a failed request.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Annotates the pod `pod_name` with the id of its member once this replica has one. Retries until this succeeds.
pub async fn annotate_own_pod(
    consensus: Consensus,
    stateful_set: StatefulSetClient,
    pod_name: String,
    clock: Arc<dyn Clock>,
) {
    let mut leadership = consensus.leadership();
    // Fails only if the replica has stopped.
    let joined = leadership.wait_for(|leadership| leadership.node.is_some());
    let Some(node) = joined.await.ok().and_then(|leadership| leadership.node) else {
        return;
    };
    let member = format!("{}/{node}", consensus.status().cluster);
    let mut failing = false;
    while let Err(error) = stateful_set.annotate_pod(&pod_name, &member).await {
        if !failing {
            tracing::warn!(%error, retry_in = ?RETRY_DELAY, "cannot annotate this pod with its member");
            failing = true;
        }
        clock.sleep_until(clock.boottime() + RETRY_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use neap_fakes::ApiServer;
    use neap_replicas::Replicas;
    use neap_units::clock::{BootTime, ManualClock};
    use serde_json::json;

    use super::*;

    const POD_PATH: &str = "/api/v1/namespaces/neap/pods/neap-coordinator-0";

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_pod_is_annotated_with_its_member_even_if_the_first_request_fails() {
        let replicas = Replicas::formed(1).await;
        let consensus = replicas.members()[0].clone();
        let cluster = consensus.status().cluster;
        let (server, client) = ApiServer::new();
        let pods = json!({"metadata": {}, "items": []});
        server.get("/api/v1/namespaces/neap/pods", pods);
        server.fail(POD_PATH, 503);
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let shared: Arc<dyn Clock> = Arc::new(clock.clone());
        let stateful_set =
            StatefulSetClient::new(client, shared.clone(), "neap", "neap-coordinator");
        let pod_name = "neap-coordinator-0".to_owned();
        let annotating = tokio::spawn(annotate_own_pod(consensus, stateful_set, pod_name, shared));
        server.asked(POD_PATH, 1).await;
        server.handle(axum::http::Method::PATCH, POD_PATH, |_| {
            let pod = json!({"metadata": {"name": "neap-coordinator-0"}});
            (200, Vec::new(), pod)
        });
        while !annotating.is_finished() {
            clock.advance(RETRY_DELAY);
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        let annotations = &server.last(POD_PATH).body["metadata"]["annotations"];
        assert_eq!(
            *annotations,
            json!({"neap.dev/member": format!("{cluster}/1")})
        );
    }
}

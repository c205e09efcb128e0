//! Removes this replica from the cluster when it is scaled away.
//!
//! A pod receives SIGTERM in the same way whether it restarts, moves or is scaled away. Only the StatefulSet shows
//! which it is. A replica that is scaled away leaves first, so that the others do not need its vote.

use std::sync::Arc;
use std::time::Duration;

use neap_consensus::{Consensus, LeaveError};
use neap_kube_access::{StatefulSetClient, StatefulSetError};
use neap_units::clock::Clock;

/// Maximum time to read the StatefulSet and leave. It is well below the pod's termination grace period.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum time to read the StatefulSet, with retries.
const READ_TIMEOUT: Duration = Duration::from_secs(8);
/// Delay between attempts to read the StatefulSet.
const RETRY_DELAY: Duration = Duration::from_millis(300);

/// Leaves the cluster if the StatefulSet does not need the pod `pod_name` any more.
pub async fn leave_if_surplus(
    consensus: Consensus,
    stateful_set: StatefulSetClient,
    pod_name: String,
    clock: Arc<dyn Clock>,
) {
    let started = clock.boottime();
    if !is_surplus(&stateful_set, &pod_name, clock.as_ref()).await {
        return;
    }
    tracing::info!("this replica is scaled away; leaving the cluster");
    let remaining = TIMEOUT.saturating_sub(clock.boottime().since(started));
    match consensus.leave(remaining).await {
        Ok(()) => tracing::info!("left the cluster"),
        // All replicas are scaled away, and the state is deleted with the last one.
        Err(LeaveError::LastVoter) => {}
        Err(error) => tracing::warn!(%error, "cannot leave the cluster"),
    }
}

/// Releases the Lease if the stopped replica `consensus` was the only member. Otherwise each update of a single replica on
/// an `emptyDir` volume would wait for a process that has ended.
pub async fn release_lease_if_alone(consensus: &Consensus, stateful_set: &StatefulSetClient) {
    let status = consensus.status();
    if status.is_voter
        && status.members.len() == 1
        && let Err(error) = stateful_set.release_lease().await
    {
        tracing::info!(%error, "cannot release the Lease");
    }
}

/// Returns whether the pod is scaled away.
///
/// Returns `false` if the StatefulSet is being deleted, because the whole cluster ends with it. Also returns `false` if
/// the StatefulSet cannot be read for 8 s: the leader removes the replica later if it does not come back, whereas a
/// replica that leaves by mistake has to join again.
async fn is_surplus(stateful_set: &StatefulSetClient, pod_name: &str, clock: &dyn Clock) -> bool {
    let deadline = clock.boottime() + READ_TIMEOUT;
    loop {
        let error = match stateful_set.read().await {
            Ok(state) => return !state.is_terminating && state.is_surplus(pod_name),
            Err(StatefulSetError::NotFound) => return false,
            Err(error) => error,
        };
        let next_attempt = clock.boottime() + RETRY_DELAY;
        if next_attempt >= deadline {
            tracing::warn!(%error, "cannot read whether this replica is scaled away");
            return false;
        }
        clock.sleep_until(next_attempt).await;
    }
}

#[cfg(test)]
mod tests {
    use neap_fakes::{ApiServer, STATEFUL_SET_PATH, stateful_set};
    use neap_replicas::Replicas;
    use neap_units::clock::{BootClock, BootTime, ManualClock, SystemClock};
    use serde_json::json;
    use tokio::task::JoinHandle;

    use super::*;

    fn reader(clock: Arc<dyn Clock>) -> (ApiServer, StatefulSetClient) {
        let (server, client) = ApiServer::new();
        let reader = StatefulSetClient::new(client, clock, "neap", "neap-coordinator");
        (server, reader)
    }

    /// Checks neap-coordinator-9 in the background.
    fn spawn_check(reader: StatefulSetClient, clock: &ManualClock) -> JoinHandle<bool> {
        let clock = clock.clone();
        tokio::spawn(async move { is_surplus(&reader, "neap-coordinator-9", &clock).await })
    }

    /// Advances the clock until the check ends, slowly enough for the responses.
    async fn advance_until_checked(check: JoinHandle<bool>, clock: &ManualClock) -> bool {
        while !check.is_finished() {
            clock.advance(RETRY_DELAY);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        check.await.unwrap()
    }

    #[tokio::test]
    async fn a_pod_is_scaled_away_if_its_ordinal_is_not_desired() {
        for (ordinal, spec, expected) in [
            (2, json!({"replicas": 3}), false),
            (3, json!({"replicas": 3}), true),
            (0, json!({"replicas": 0}), true),
            (0, json!({}), false),
            (4, json!({"replicas": 3, "ordinals": {"start": 2}}), false),
            (5, json!({"replicas": 3, "ordinals": {"start": 2}}), true),
            (1, json!({"replicas": 3, "ordinals": {"start": 2}}), true),
        ] {
            let (server, reader) = reader(Arc::new(SystemClock));
            server.get(STATEFUL_SET_PATH, stateful_set(spec.clone()));
            let pod_name = format!("neap-coordinator-{ordinal}");
            let surplus = is_surplus(&reader, &pod_name, &SystemClock).await;
            assert_eq!(surplus, expected, "{ordinal} of {spec}");
        }
    }

    #[tokio::test]
    async fn a_pod_is_not_scaled_away_if_the_stateful_set_is_deleted_or_unreadable() {
        let pod_name = "neap-coordinator-9";
        let (server, stateful_sets) = reader(Arc::new(SystemClock));
        let deleted = is_surplus(&stateful_sets, pod_name, &SystemClock).await;
        assert!(!deleted, "the StatefulSet is deleted");
        let mut terminating = stateful_set(json!({"replicas": 3}));
        terminating["metadata"]["deletionTimestamp"] = json!("2026-01-02T03:04:05Z");
        server.get(STATEFUL_SET_PATH, terminating);
        let terminating = is_surplus(&stateful_sets, pod_name, &SystemClock).await;
        assert!(!terminating, "the StatefulSet is being deleted");

        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let (server, reader) = reader(Arc::new(clock.clone()));
        server.fail(STATEFUL_SET_PATH, 500);
        let check = spawn_check(reader, &clock);
        let unreadable = advance_until_checked(check, &clock).await;
        assert!(!unreadable, "the API server fails");
        let started = BootTime::from_micros(0);
        assert!(clock.boottime() + RETRY_DELAY * 2 >= started + READ_TIMEOUT);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn only_the_last_member_releases_the_lease() {
        for (members, patches) in [(1, 1), (3, 0)] {
            let replicas = Replicas::formed(members).await;
            let stopped = &replicas.members()[0];
            stopped.shutdown().await;
            let (server, client) = reader(Arc::new(SystemClock));
            release_lease_if_alone(stopped, &client).await;
            assert_eq!(server.all(&axum::http::Method::PATCH).len(), patches);
        }
    }

    #[tokio::test]
    async fn a_failed_read_is_retried() {
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let (server, reader) = reader(Arc::new(clock.clone()));
        server.fail(STATEFUL_SET_PATH, 429);
        let check = spawn_check(reader, &clock);
        server.asked(STATEFUL_SET_PATH, 1).await;
        server.get(STATEFUL_SET_PATH, stateful_set(json!({"replicas": 3})));
        assert!(advance_until_checked(check, &clock).await);
    }
}

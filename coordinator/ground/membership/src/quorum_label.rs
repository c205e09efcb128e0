//! Labels this replica's pod while the majority depends on it.
//!
//! A rolling update does not wait for pods with lower ordinals, and ignores disruption budgets. The chart's admission policy
//! keeps it from deleting a ready pod with the label. Each replica maintains its own, so that none is left behind when an
//! earlier release leads.

use std::sync::Arc;
use std::time::Duration;

use neap_consensus::{Consensus, OtherVoter, VoterState};
use neap_kube_access::{StatefulSetClient, StatefulSetError};
use neap_units::clock::Clock;

/// Interval at which the other voters are asked.
const INTERVAL: Duration = Duration::from_secs(2);
/// Interval between reads of the StatefulSet while this replica is needed.
const READ_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between reads of the pod otherwise. A restore of etcd can bring the label back.
const IDLE_READ_INTERVAL: Duration = Duration::from_secs(300);
/// With fewer replicas each one is always needed, and no update could begin.
const MIN_REPLICAS: usize = 3;

/// Keeps the label of the pod `pod_name` current, until it is dropped.
pub async fn label_while_needed(
    consensus: Consensus,
    stateful_set: StatefulSetClient,
    pod_name: String,
    clock: Arc<dyn Clock>,
) {
    let (mut needed, mut previous) = (None, None);
    let (mut next_update, mut failing) = (clock.boottime(), false);
    loop {
        clock.sleep_until(clock.boottime() + INTERVAL).await;
        let current = is_needed(&consensus.ask_voters().await);
        // One late answer is not worth two writes.
        let is_confirmed = current == previous || current == Some(false);
        previous = current;
        if is_confirmed && current != needed {
            needed = current;
            next_update = clock.boottime();
        }
        if clock.boottime() < next_update {
            continue;
        }
        let updated = Box::pin(update_label(&stateful_set, &pod_name, needed)).await;
        match &updated {
            // A patch that timed out may still be applied.
            Ok(has_label) if *has_label || failing || needed == Some(true) => {
                next_update = clock.boottime() + READ_INTERVAL
            }
            Ok(_) => next_update = clock.boottime() + IDLE_READ_INTERVAL,
            Err(_) if failing => {}
            Err(error) => {
                tracing::warn!(%error, "cannot record whether the majority depends on this pod")
            }
        }
        failing = updated.is_err();
    }
}

/// Returns whether the other voters would lack a majority without this one.
///
/// `None` if none of them answers, and the label then stays as it is. This replica may have the last copy of the state. Or
/// all have lost their network at once, and need an update that repairs it.
fn is_needed(others: &[OtherVoter]) -> Option<bool> {
    let votes = |voter: &&OtherVoter| matches!(voter.state, Some(VoterState::Member { node, .. }) if node == voter.node);
    let has_answer = others.iter().any(|voter| voter.state.is_some());
    has_answer.then(|| 2 * others.iter().filter(votes).count() <= others.len() + 1)
}

/// Sets or removes the label, and returns whether the pod has it.
async fn update_label(
    stateful_set: &StatefulSetClient,
    pod_name: &str,
    needed: Option<bool>,
) -> Result<bool, StatefulSetError> {
    let pods = stateful_set.read_pods().await?;
    let has_label = pods.iter().any(|pod| pod.name == pod_name && pod.is_needed);
    let mut needed = needed.unwrap_or(has_label);
    if needed {
        // The same controller deletes the pods that are scaled away.
        let state = stateful_set.read().await?;
        needed = state.ordinals.len() >= MIN_REPLICAS && !state.is_surplus(pod_name);
    }
    if needed != has_label {
        stateful_set.label_as_needed(pod_name, needed).await?;
        tracing::info!(needed, "recorded whether the majority depends on this pod");
    }
    Ok(needed)
}

#[cfg(test)]
mod tests {
    use neap_consensus::NodeId;
    use neap_fakes::{ApiServer, STATEFUL_SET_PATH, stateful_set};
    use neap_units::clock::SystemClock;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_replica_is_needed_if_the_others_are_no_majority() {
        let member = |node| VoterState::Member {
            cluster: "a.1".into(),
            node: NodeId(node),
            has_leader: true,
            last_log: None,
        };
        let other = |word: &str| OtherVoter {
            name: String::new(),
            node: NodeId(1),
            state: match word {
                "voter" => Some(member(1)),
                "learner" => Some(member(2)),
                "empty" => Some(VoterState::Joining),
                _ => None,
            },
        };
        for (others, expected) in [
            ("voter voter", Some(false)),
            ("voter silent", Some(true)),
            ("voter learner", Some(true)),
            ("empty silent", Some(true)),
            ("voter", Some(true)),
            ("voter voter voter silent", Some(false)),
            ("voter voter silent silent", Some(true)),
            ("silent silent", None),
        ] {
            let voters: Vec<_> = others.split(' ').map(other).collect();
            assert_eq!(is_needed(&voters), expected, "{others}");
        }
    }

    #[tokio::test]
    async fn the_label_holds_up_neither_scaling_in_nor_the_update_of_a_single_replica() {
        for (ordinal, replicas, stays) in [(2, 3, true), (3, 3, false), (0, 1, false)] {
            let (server, client) = ApiServer::new();
            let name = format!("neap-coordinator-{ordinal}");
            let path = format!("/api/v1/namespaces/neap/pods/{name}");
            let pod = json!({"metadata": {"name": name, "labels": {"neap.dev/quorum": "needed"}}});
            server.get(
                "/api/v1/namespaces/neap/pods",
                json!({"metadata": {}, "items": [pod]}),
            );
            server.get(
                STATEFUL_SET_PATH,
                stateful_set(json!({"replicas": replicas})),
            );
            server.handle(axum::http::Method::PATCH, &path, move |_| {
                (200, Vec::new(), pod.clone())
            });
            let client =
                StatefulSetClient::new(client, Arc::new(SystemClock), "neap", "neap-coordinator");
            assert_eq!(update_label(&client, &name, None).await.unwrap(), stays);
            assert_eq!(server.count(&path), usize::from(!stays), "{name}");
        }
    }
}

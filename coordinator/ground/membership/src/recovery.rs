//! Recovers the cluster from one surviving replica after a majority was lost for good.
//!
//! An annotation of the StatefulSet names the survivor and its cluster. A survivor sets it itself once
//! [`check_majority_lost`] proves the loss. Otherwise a new replica does, after a [fence](crate::fence), or a person.
//!
//! Only a replica that has lost its leader reads the annotation. If replicas read it when they start, an old annotation
//! would separate a replica from a healthy cluster.

use std::cmp::Reverse;
use std::fmt;
use std::path::Path;

use neap_consensus::ports::Storage;
use neap_consensus::{OtherVoter, RecoverError, Status, VoterState};
use neap_kube_access::{CoordinatorPod, StatefulSetClient};

use crate::pod_name::ordinal_name;

/// What a recovery costs, as its Events say it.
pub(super) const CONSEQUENCES: &str =
    "the last decisions may be lost, so stabilization windows and cooldowns start again";

/// The replica from which a cluster is to be recovered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveryRequest {
    /// The cluster, as in `/api/v1/status`.
    pub cluster: String,
    /// Name of the surviving pod.
    pub pod: String,
}

impl RecoveryRequest {
    /// Parses `CLUSTER@POD`, such as `4f1c9a0b7d2e6358.1@neap-coordinator-1`. The part before the dot is the lineage of
    /// the cluster, which never changes. The number after it is the generation, which increases with each recovery.
    /// Returns `None` if the text is invalid.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (cluster, pod) = text.trim().split_once('@')?;
        let (lineage, _) = split_cluster(cluster)?;
        let is_hex = |c: char| c.is_ascii_digit() || ('a'..='f').contains(&c);
        let is_cluster = !lineage.is_empty() && lineage.chars().all(is_hex);
        is_cluster.then_some(Self {
            cluster: cluster.to_owned(),
            pod: ordinal_name(pod).ok()?,
        })
    }

    /// Whether this request is older than `cluster`: it names an earlier generation, or a cluster whose disks were all
    /// lost.
    pub(super) fn is_outdated(&self, cluster: &str) -> bool {
        match (split_cluster(&self.cluster), split_cluster(cluster)) {
            (Some((lineage, generation)), Some((current_lineage, current_generation))) => {
                lineage != current_lineage || generation < current_generation
            }
            _ => false,
        }
    }
}

impl fmt::Display for RecoveryRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.cluster, self.pod)
    }
}

/// Returns the lineage and the generation of a cluster id.
fn split_cluster(cluster: &str) -> Option<(&str, u32)> {
    let (lineage, generation) = cluster.split_once('.')?;
    Some((lineage, generation.parse().ok()?))
}

/// Checks that the remaining voters can never form a majority, and that the cluster should be recovered from this replica,
/// `own_pod`, whose status is `own`.
///
/// Each other voter must be accounted for, so that no leader can exist that this replica does not reach. A voter is lost
/// if its former pod was deleted, and the new one had an empty disk. The new one may have joined the cluster already,
/// through a leader that was lost before it could become a voter. The other voters have survived. They must have no
/// leader, and the most advanced log wins. If two logs are equal, the lower ordinal wins.
///
/// # Errors
/// Why the cluster must not be recovered from this replica.
pub(super) fn check_majority_lost(
    own_pod: &str,
    own: &Status,
    others: &[OtherVoter],
    pods: &[CoordinatorPod],
) -> Result<(), String> {
    let mut lost = 0;
    for OtherVoter {
        name,
        node: voter,
        state,
    } in others
    {
        match state {
            None => return Err(format!("{name} does not answer")),
            Some(VoterState::Joining) => {
                check_pod_is_new(name, None, pods)?;
                lost += 1;
            }
            Some(VoterState::Member { cluster, .. }) if *cluster != own.cluster => {
                return Err(format!("{name} belongs to cluster {cluster}"));
            }
            Some(VoterState::Member {
                has_leader: true, ..
            }) => return Err(format!("{name} has a leader")),
            Some(VoterState::Member { cluster, node, .. }) if node != voter => {
                check_pod_is_new(name, Some(&format!("{cluster}/{node}")), pods)?;
                lost += 1;
            }
            Some(VoterState::Member { last_log, .. }) => {
                if last_log.is_none() {
                    return Err(format!("{name} does not report its last log entry"));
                }
                if (*last_log, Reverse(ordinal(name))) > (own.last_log, Reverse(ordinal(own_pod))) {
                    return Err(format!("{name} has a more advanced log"));
                }
            }
        }
    }
    let voters = others.len() + 1;
    if 2 * (voters - lost) > voters {
        return Err(format!(
            "only {lost} of {voters} voters have lost their disks"
        ));
    }
    Ok(())
}

/// Checks that the pod `name` exists, and that no member has run in it except `current`, which runs now.
fn check_pod_is_new(
    name: &str,
    current: Option<&str>,
    pods: &[CoordinatorPod],
) -> Result<(), String> {
    let pod = pods.iter().find(|pod| pod.name == name);
    let is_new = pod.is_some_and(|pod| {
        let first = pod.first_member.as_deref();
        !pod.is_terminating && (first.is_none() || first == current)
    });
    if is_new {
        Ok(())
    } else {
        Err(format!("{name} has lost its disk, but is not a new pod"))
    }
}

/// Returns the number at the end of a pod's name.
fn ordinal(pod_name: &str) -> Option<u32> {
    pod_name.rsplit_once('-')?.1.parse().ok()
}

/// Makes this replica the only member of a new generation of its cluster. This replica's log must be closed.
///
/// # Errors
/// [`RecoverError`]: nothing was changed.
pub fn recover(
    request: &RecoveryRequest,
    storage: &Storage,
    data_dir: &Path,
    own_pod: &str,
    own_address: &str,
) -> Result<(), RecoverError> {
    let recovered =
        neap_consensus::recover_on(storage, data_dir, &request.cluster, own_pod, own_address)?;
    tracing::warn!(
        cluster = recovered.cluster,
        former_cluster = recovered.previous_cluster,
        last_index = recovered.last_index,
        "cluster recovered; this replica is its only member until the others join"
    );
    Ok(())
}

/// Records in an Event that [`recover`] has succeeded, and what that costs.
pub async fn report_recovered(request: &RecoveryRequest, stateful_set: &StatefulSetClient) {
    let RecoveryRequest { cluster, pod } = request;
    let note = format!("cluster {cluster} was recovered from {pod}; {CONSEQUENCES}");
    stateful_set
        .report_recovery(pod, "ClusterRecovered", &note)
        .await;
}

#[cfg(test)]
mod tests {
    use neap_consensus::{LogPosition, NodeId};

    use super::*;

    const CLUSTER: &str = "4f1c.1";
    /// Id of each other voter.
    const VOTER: NodeId = NodeId(5);

    fn position(term: u64, index: u64) -> LogPosition {
        let node = NodeId(1);
        LogPosition { term, node, index }
    }

    /// Returns a pod in which this member has run first.
    fn pod(ordinal: usize, first_member: Option<u64>) -> CoordinatorPod {
        CoordinatorPod {
            name: format!("neap-coordinator-{ordinal}"),
            first_member: first_member.map(|node| format!("{CLUSTER}/{node}")),
            ..CoordinatorPod::default()
        }
    }

    fn survivor(term: u64, index: u64) -> Option<VoterState> {
        Some(VoterState::Member {
            cluster: CLUSTER.into(),
            node: VOTER,
            has_leader: false,
            last_log: Some(position(term, index)),
        })
    }

    /// Checks the situation of `neap-coordinator-1`, whose last entry is 70 of term 3. The others have these states, and
    /// these members have run in their pods first.
    fn check(others: &[(Option<VoterState>, Option<u64>)]) -> Result<(), String> {
        let own = Status {
            cluster: CLUSTER.into(),
            last_log: Some(position(3, 70)),
            ..Status::default()
        };
        let ordinals = (0..=others.len()).filter(|ordinal| *ordinal != 1);
        let pods: Vec<CoordinatorPod> = ordinals
            .zip(others)
            .map(|(ordinal, (_, first_member))| pod(ordinal, *first_member))
            .collect();
        let voters: Vec<OtherVoter> = pods
            .iter()
            .zip(others)
            .map(|(pod, (state, _))| OtherVoter {
                name: pod.name.clone(),
                node: VOTER,
                state: state.clone(),
            })
            .collect();
        check_majority_lost("neap-coordinator-1", &own, &voters, &pods)
    }

    fn refusal(reason: &str) -> Result<(), String> {
        Err(format!("neap-coordinator-{reason}"))
    }

    #[test]
    fn a_majority_is_lost_if_new_pods_with_empty_disks_have_replaced_it() {
        let replaced = (Some(VoterState::Joining), None);
        // Also the situation of pods in phase Unknown: the API server still has them.
        let silent = (None, Some(5));
        assert_eq!(check(&[replaced.clone(), replaced.clone()]), Ok(()));
        assert_eq!(
            check(&[silent.clone(), silent.clone()]),
            refusal("0 does not answer")
        );
        assert_eq!(
            check(&[replaced.clone(), silent]),
            refusal("2 does not answer")
        );
        // A new pod that has not started yet, or cannot authenticate.
        let unauthenticated = (None, None);
        assert_eq!(
            check(&[replaced.clone(), unauthenticated]),
            refusal("2 does not answer")
        );
        // The pod is the former one, so its token is still valid.
        let same_pod = (Some(VoterState::Joining), Some(5));
        assert_eq!(
            check(&[same_pod, replaced.clone()]),
            refusal("0 has lost its disk, but is not a new pod")
        );
        // The new pod has the former disk.
        assert_eq!(
            check(&[(survivor(3, 60), None), replaced.clone()]),
            Err("only 1 of 3 voters have lost their disks".into())
        );
        // After a recovery there are two voters until the third pod runs.
        assert_eq!(check(&[replaced]), Ok(()));
        assert_eq!(
            check(&[]),
            Err("only 0 of 1 voters have lost their disks".into())
        );
    }

    #[test]
    fn a_voter_is_lost_if_a_new_member_with_its_name_is_not_a_voter_yet() {
        let learner = |has_leader| {
            Some(VoterState::Member {
                cluster: CLUSTER.into(),
                node: NodeId(71),
                has_leader,
                last_log: None,
            })
        };
        let replaced = (Some(VoterState::Joining), None);
        // Its pod may not be annotated yet.
        for first_member in [None, Some(71)] {
            let others = [(learner(false), first_member), replaced.clone()];
            assert_eq!(check(&others), Ok(()), "{first_member:?}");
        }
        assert_eq!(
            check(&[(learner(false), Some(5)), replaced.clone()]),
            refusal("0 has lost its disk, but is not a new pod")
        );
        assert_eq!(
            check(&[(learner(true), Some(71)), replaced]),
            refusal("0 has a leader")
        );
    }

    #[test]
    fn a_pod_that_is_missing_or_terminating_was_not_replaced() {
        let own = Status::default();
        let voter = OtherVoter {
            name: "neap-coordinator-0".into(),
            node: VOTER,
            state: Some(VoterState::Joining),
        };
        let terminating = CoordinatorPod {
            is_terminating: true,
            ..pod(0, None)
        };
        for pods in [vec![], vec![terminating]] {
            let checked = check_majority_lost(
                "neap-coordinator-1",
                &own,
                std::slice::from_ref(&voter),
                &pods,
            );
            assert_eq!(
                checked,
                refusal("0 has lost its disk, but is not a new pod")
            );
        }
    }

    #[test]
    fn the_survivor_with_the_most_advanced_log_wins() {
        let with_survivor = |state| {
            let replaced = (Some(VoterState::Joining), None);
            let mut others = vec![replaced; 4];
            others[0] = (state, Some(5));
            check(&others)
        };
        assert_eq!(with_survivor(survivor(3, 69)), Ok(()));
        assert_eq!(with_survivor(survivor(2, 99)), Ok(()));
        let is_behind = refusal("0 has a more advanced log");
        assert_eq!(with_survivor(survivor(3, 71)), is_behind);
        assert_eq!(with_survivor(survivor(4, 1)), is_behind);
        assert_eq!(with_survivor(survivor(3, 70)), is_behind, "lower ordinal");
        let member = |cluster: &str, has_leader| {
            Some(VoterState::Member {
                cluster: cluster.into(),
                node: VOTER,
                has_leader,
                last_log: None,
            })
        };
        for (state, reason) in [
            (member(CLUSTER, true), "0 has a leader"),
            (
                member(CLUSTER, false),
                "0 does not report its last log entry",
            ),
            (member("4f1c.2", false), "0 belongs to cluster 4f1c.2"),
            (None, "0 does not answer"),
        ] {
            assert_eq!(with_survivor(state), refusal(reason));
        }
    }

    #[test]
    fn a_request_is_outdated_after_a_recovery_or_in_another_cluster() {
        let request = RecoveryRequest::parse("4f1c.2@neap-coordinator-1").unwrap();
        assert_eq!(request.to_string(), "4f1c.2@neap-coordinator-1");
        for (cluster, outdated) in [
            ("4f1c.1", false),
            ("4f1c.2", false),
            ("4f1c.3", true),
            ("77aa.1", true),
        ] {
            assert_eq!(request.is_outdated(cluster), outdated, "{cluster}");
        }
    }
}

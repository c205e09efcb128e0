//! Decides when members are removed, and when this replica has to restart or recover.

use std::ops::Range;
use std::time::Duration;

use neap_consensus::{MemberStatus, Status};
use neap_kube_access::{RECOVER_ANNOTATION, StatefulSetState};

use super::RecoveryRequest;

/// A member is dead after this time without an acknowledgement. A restart takes less.
const DEAD_AFTER: Duration = Duration::from_secs(60);
/// This long after a pod is gone, no write of its process can be in progress. The API server accepts its token for up to
/// 10 s, and the longest write takes another 10 s.
pub const DELETED_POD_TIMEOUT: Duration = Duration::from_secs(21);
/// Minimum interval between reads of the StatefulSet while a member is dead.
const DEAD_MEMBER_READ_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum interval between reads of the StatefulSet while this replica joins a cluster or has no leader.
pub(super) const READ_INTERVAL: Duration = Duration::from_secs(2);

/// The state on which a decision is based.
#[derive(Debug, Default)]
pub(super) struct Observation {
    /// Raft status of this replica.
    pub(super) status: Status,
    /// How long this replica has led. A lapse of its lease does not end that.
    pub(super) leading_for: Option<Duration>,
    /// How long this replica has had no leader. Zero while it joins a cluster.
    pub(super) leaderless_for: Duration,
    /// After this time without a leader, this replica may have to be recovered.
    pub(super) leader_timeout: Duration,
    /// The StatefulSet, if it has been read.
    pub(super) stateful_set: Option<StatefulSetState>,
    /// How long the majority has been lost for good, or why that is not proven. `None` if it has not been checked.
    pub(super) majority_lost: Option<Result<Duration, String>>,
}

/// What to do about an [`Observation`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Nothing.
    Wait,
    /// Read the StatefulSet and decide again, unless it has been read within `min_interval`.
    ReadStatefulSet { min_interval: Duration },
    /// Remove these members.
    Remove(Vec<MemberStatus>),
    /// Check whether the majority is lost for good, and decide again.
    CheckMajority,
    /// Set the annotation of the StatefulSet that requests this recovery, and decide again.
    RequestRecovery(RecoveryRequest),
    /// Stop the service.
    Exit(Exit),
    /// Warn that the cluster is not recovered, for this reason.
    RefuseRecovery(String),
}

/// Why the service has to stop.
#[derive(Debug, PartialEq, Eq)]
pub enum Exit {
    /// This replica has to join a cluster again, because other replicas are `desired` than those that it waits for.
    Restart {
        /// Ordinals of the desired replicas.
        desired: Range<i32>,
    },
    /// The cluster is to be recovered from this replica, whose log must be closed first.
    Recover(RecoveryRequest),
}

/// The settings of this replica that decisions depend on.
#[derive(Debug)]
pub struct Policy {
    pod_name: String,
    /// Ordinals of the desired replicas when this one started.
    bootstrap_ordinals: Range<i32>,
    /// Time without an acknowledgement after which a member is dead.
    pub(super) dead_after: Duration,
}

impl Policy {
    /// Creates the policy of the pod `pod_name`, which started when `bootstrap_ordinals` were desired.
    pub fn new(pod_name: &str, bootstrap_ordinals: Range<i32>) -> Self {
        Self {
            pod_name: pod_name.to_owned(),
            bootstrap_ordinals,
            dead_after: DEAD_AFTER,
        }
    }

    /// Returns the name of this replica's pod.
    pub(super) fn pod_name(&self) -> &str {
        &self.pod_name
    }

    /// Decides what to do. Requests the StatefulSet only if the decision depends on it.
    pub(super) fn next_action(&self, observation: &Observation) -> Action {
        let is_joining = observation.status.node.is_none();
        let is_leaderless = observation.leaderless_for >= observation.leader_timeout;
        let dead_members = self.dead_members(observation);
        if !is_joining && !is_leaderless && dead_members.is_empty() {
            return Action::Wait;
        }
        let Some(stateful_set) = &observation.stateful_set else {
            let min_interval = if dead_members.is_empty() {
                READ_INTERVAL
            } else {
                DEAD_MEMBER_READ_INTERVAL
            };
            return Action::ReadStatefulSet { min_interval };
        };
        if is_joining {
            // The members that this replica waits for may never start. After a restart it waits for the desired ones.
            if stateful_set.ordinals == self.bootstrap_ordinals {
                return Action::Wait;
            }
            let desired = stateful_set.ordinals.clone();
            return Action::Exit(Exit::Restart { desired });
        }
        if is_leaderless {
            return self.recovery_action(observation, stateful_set);
        }
        let surplus: Vec<MemberStatus> = dead_members
            .into_iter()
            .filter(|member| stateful_set.is_surplus(&member.name))
            .cloned()
            .collect();
        if surplus.is_empty() || stateful_set.is_terminating {
            return Action::Wait;
        }
        Action::Remove(surplus)
    }

    /// Returns the other members that have not acknowledged this leader for `dead_after`. For a member that never has,
    /// the time counts from the start of the leadership.
    fn dead_members<'a>(&self, observation: &'a Observation) -> Vec<&'a MemberStatus> {
        let Some(leading_for) = observation.leading_for else {
            return Vec::new();
        };
        let status = &observation.status;
        let others = status
            .members
            .iter()
            .filter(|member| Some(member.node) != status.node);
        others
            .filter(|member| member.last_ack.unwrap_or(leading_for) >= self.dead_after)
            .collect()
    }

    /// Decides whether the cluster is recovered from this replica, which has no leader.
    fn recovery_action(
        &self,
        observation: &Observation,
        stateful_set: &StatefulSetState,
    ) -> Action {
        let status = &observation.status;
        // The others lost their disks and formed a new cluster. This one must not continue next to it.
        if let Some(other) = &status.foreign_cluster {
            return Action::RefuseRecovery(format!(
                "the other replicas have a leader in cluster {other}; this one belongs to {}",
                status.cluster
            ));
        }
        let Some(annotation) = &stateful_set.recover else {
            return self.own_recovery_action(observation);
        };
        let Some(request) = RecoveryRequest::parse(annotation) else {
            return Action::RefuseRecovery(format!(
                "annotation {RECOVER_ANNOTATION} of the StatefulSet is {annotation:?}: it must be CLUSTER@POD, such as \
                 4f1c9a0b7d2e6358.1@neap-coordinator-1, with the cluster from /api/v1/status"
            ));
        };
        // Each recovery leaves its annotation behind.
        if request.is_outdated(&status.cluster) {
            return self.own_recovery_action(observation);
        }
        if request.pod != self.pod_name {
            return Action::Wait;
        }
        if request.cluster != status.cluster {
            return Action::RefuseRecovery(format!(
                "annotation {RECOVER_ANNOTATION} of the StatefulSet names cluster {}; this replica belongs to {}",
                request.cluster, status.cluster
            ));
        }
        // The recovery would fail, and be repeated again and again.
        if status.last_index == 0 {
            return Action::RefuseRecovery("the log of this replica is empty".to_owned());
        }
        Action::Exit(Exit::Recover(request))
    }

    /// Decides whether this replica requests a recovery from itself.
    fn own_recovery_action(&self, observation: &Observation) -> Action {
        let status = &observation.status;
        if !status.is_voter {
            return Action::Wait;
        }
        let request = RecoveryRequest {
            cluster: status.cluster.clone(),
            pod: self.pod_name.clone(),
        };
        match &observation.majority_lost {
            None => Action::CheckMajority,
            Some(Err(reason)) => Action::RefuseRecovery(format!(
                "{reason}; if a majority is lost for good, annotate the StatefulSet with {RECOVER_ANNOTATION}={request} \
                 and remove neap.dev/recover-claim to recover from this replica"
            )),
            Some(Ok(lost_for)) if *lost_for < DELETED_POD_TIMEOUT => Action::Wait,
            Some(Ok(_)) => Action::RequestRecovery(request),
        }
    }
}

#[cfg(test)]
mod tests {
    use neap_consensus::NodeId;

    use super::*;

    const POD: &str = "neap-coordinator-1";
    const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

    fn stateful_set(ordinals: Range<i32>) -> StatefulSetState {
        StatefulSetState {
            name: "neap-coordinator".into(),
            ordinals,
            is_terminating: false,
            recover: None,
            claimant: None,
            is_persistent: false,
            resource_version: "7".into(),
        }
    }

    fn member(node: u64, name: &str, last_ack: Option<u64>) -> MemberStatus {
        MemberStatus {
            node: NodeId(node),
            name: name.into(),
            address: String::new(),
            voter: true,
            lag: None,
            last_ack: last_ack.map(Duration::from_secs),
        }
    }

    /// Returns the observation of a leader with six other members.
    fn leader(leading_for: u64) -> Observation {
        Observation {
            status: Status {
                node: Some(NodeId(1)),
                members: vec![
                    member(1, "neap-coordinator-0", None),
                    member(2, "neap-coordinator-1", Some(3_600)),
                    member(3, "neap-coordinator-2", Some(0)),
                    member(4, "neap-coordinator-3", Some(59)),
                    member(5, "neap-coordinator-4", Some(60)),
                    member(6, "neap-coordinator-5", None),
                    member(7, "stranger", Some(3_600)),
                ],
                ..Status::default()
            },
            leading_for: Some(Duration::from_secs(leading_for)),
            leader_timeout: LEADER_TIMEOUT,
            ..Observation::default()
        }
    }

    #[test]
    fn a_slow_election_is_no_reason_for_a_recovery() {
        for (seconds, waits) in [(11, true), (12, false)] {
            let observation = Observation {
                status: Status {
                    node: Some(NodeId(1)),
                    ..Status::default()
                },
                leaderless_for: Duration::from_secs(seconds),
                leader_timeout: Duration::from_secs(12),
                ..Observation::default()
            };
            let action = Policy::new("neap-coordinator-0", 0..3).next_action(&observation);
            assert_eq!(action == Action::Wait, waits, "{seconds} s");
        }
    }

    #[test]
    fn a_leader_removes_dead_members_that_are_not_desired() {
        let policy = Policy::new("neap-coordinator-0", 0..3);
        let removed = |ordinals: Range<i32>, leading_for: u64| {
            let mut observation = leader(leading_for);
            observation.stateful_set = Some(stateful_set(ordinals));
            match policy.next_action(&observation) {
                Action::Remove(members) => members.iter().map(|member| member.node.0).collect(),
                Action::Wait => Vec::new(),
                action => panic!("{action:?}"),
            }
        };
        assert_eq!(removed(0..3, 10), [5]);
        // The sixth has never acknowledged this leader.
        assert_eq!(removed(0..3, 60), [5, 6]);
        assert_eq!(removed(0..5, 60), [6]);
        assert_eq!(removed(2..8, 60), [2]);
        assert_eq!(removed(0..1, 10), [2, 5]);
        assert!(removed(0..9, 3_600).is_empty());

        let mut observation = leader(60);
        observation.stateful_set = Some(StatefulSetState {
            is_terminating: true,
            ..stateful_set(0..3)
        });
        assert_eq!(policy.next_action(&observation), Action::Wait);
    }

    #[test]
    fn the_stateful_set_is_read_only_if_a_decision_depends_on_it() {
        let policy = Policy::new(POD, 0..3);
        let read_every = |seconds| Action::ReadStatefulSet {
            min_interval: Duration::from_secs(seconds),
        };
        let joining = Observation::default();
        assert_eq!(policy.next_action(&joining), read_every(2));
        assert_eq!(policy.next_action(&leader(0)), read_every(10));
        let mut follower = leader(0);
        follower.leading_for = None;
        follower.leaderless_for = Duration::from_millis(4_999);
        assert_eq!(policy.next_action(&follower), Action::Wait);
        follower.leaderless_for = Duration::from_secs(5);
        assert_eq!(policy.next_action(&follower), read_every(2));
    }

    #[test]
    fn a_joining_replica_restarts_if_other_replicas_are_desired() {
        let policy = Policy::new(POD, 0..3);
        let mut joining = Observation {
            stateful_set: Some(stateful_set(0..3)),
            ..Observation::default()
        };
        assert_eq!(policy.next_action(&joining), Action::Wait);
        joining.stateful_set = Some(stateful_set(0..1));
        let restart = Action::Exit(Exit::Restart { desired: 0..1 });
        assert_eq!(policy.next_action(&joining), restart);
    }

    /// Returns the observation of a voter that has just lost its leader, if the StatefulSet has this annotation.
    fn leaderless(annotation: Option<&str>, cluster: &str, last_index: u64) -> Observation {
        Observation {
            status: Status {
                node: Some(NodeId(2)),
                cluster: cluster.into(),
                last_index,
                is_voter: true,
                ..Status::default()
            },
            leaderless_for: LEADER_TIMEOUT,
            leader_timeout: LEADER_TIMEOUT,
            stateful_set: Some(StatefulSetState {
                recover: annotation.map(str::to_owned),
                ..stateful_set(0..3)
            }),
            ..Observation::default()
        }
    }

    /// Returns the action of a replica without a leader if the StatefulSet has this annotation.
    fn recovery_action(annotation: &str, cluster: &str, last_index: u64) -> Action {
        let observation = leaderless(Some(annotation), cluster, last_index);
        Policy::new(POD, 0..3).next_action(&observation)
    }

    #[test]
    fn a_replica_recovers_only_if_the_annotation_names_it_and_its_cluster() {
        let request = RecoveryRequest {
            cluster: "4f1c.2".into(),
            pod: POD.into(),
        };
        let action = |annotation| recovery_action(annotation, "4f1c.2", 7);
        assert_eq!(
            action("4f1c.2@neap-coordinator-1"),
            Action::Exit(Exit::Recover(request))
        );
        assert_eq!(action("4f1c.2@neap-coordinator-0"), Action::Wait);
        // The cluster was recovered without this replica.
        assert_eq!(
            action("4f1c.3@neap-coordinator-1"),
            Action::RefuseRecovery(
                "annotation neap.dev/recover of the StatefulSet names cluster 4f1c.3; this replica belongs to 4f1c.2"
                    .into()
            )
        );
        let empty_log = recovery_action("4f1c.2@neap-coordinator-1", "4f1c.2", 0);
        assert!(
            matches!(empty_log, Action::RefuseRecovery(_)),
            "{empty_log:?}"
        );
        let mut observation = leaderless(Some("4f1c.2@neap-coordinator-1"), "4f1c.2", 7);
        observation.status.foreign_cluster = Some("77aa.1".into());
        let refused = Policy::new(POD, 0..3).next_action(&observation);
        assert!(matches!(refused, Action::RefuseRecovery(_)), "{refused:?}");
    }

    #[test]
    fn a_survivor_requests_its_recovery_once_the_majority_is_lost_for_good() {
        let seconds = Duration::from_secs;
        // The second annotation is left over from an earlier recovery.
        for annotation in [None, Some("4f1c.1@neap-coordinator-0")] {
            let mut observation = leaderless(annotation, "4f1c.2", 7);
            let mut action = |leaderless_for, majority_lost| {
                observation.leaderless_for = seconds(leaderless_for);
                observation.majority_lost = majority_lost;
                Policy::new(POD, 0..3).next_action(&observation)
            };
            assert_eq!(action(4, None), Action::Wait, "an election may follow");
            assert_eq!(action(5, None), Action::CheckMajority);
            assert_eq!(
                action(99, Some(Ok(seconds(20)))),
                Action::Wait,
                "a write may be in progress"
            );
            let request = RecoveryRequest {
                cluster: "4f1c.2".into(),
                pod: POD.into(),
            };
            assert_eq!(
                action(99, Some(Ok(seconds(21)))),
                Action::RequestRecovery(request)
            );
            let refused = action(99, Some(Err("neap-coordinator-0 does not answer".into())));
            let Action::RefuseRecovery(reason) = refused else {
                panic!("{refused:?}");
            };
            for part in [
                "neap-coordinator-0 does not answer",
                "neap.dev/recover=4f1c.2@neap-coordinator-1",
            ] {
                assert!(reason.contains(part), "{reason}");
            }
        }
        // Another survivor was first.
        let mut observation = leaderless(Some("4f1c.2@neap-coordinator-0"), "4f1c.2", 7);
        observation.leaderless_for = seconds(99);
        observation.majority_lost = Some(Ok(seconds(99)));
        let policy = Policy::new(POD, 0..3);
        assert_eq!(policy.next_action(&observation), Action::Wait);
        // A learner has only a part of the log.
        let mut observation = leaderless(None, "4f1c.2", 7);
        observation.leaderless_for = seconds(99);
        observation.status.is_voter = false;
        assert_eq!(policy.next_action(&observation), Action::Wait);
    }

    #[test]
    fn an_invalid_annotation_is_reported_and_ignored() {
        for invalid in [
            "neap-coordinator-1",
            "4f1c.1@coordinator",
            "4f1c@neap-coordinator-1",
            "@neap-coordinator-1",
            "4F1C.1@neap-coordinator-1",
            "",
        ] {
            let Action::RefuseRecovery(text) = recovery_action(invalid, "4f1c.1", 7) else {
                panic!("{invalid:?} is accepted");
            };
            for part in [
                "annotation neap.dev/recover",
                &format!("{invalid:?}"),
                "must be CLUSTER@POD",
            ] {
                assert!(text.contains(part), "{text}");
            }
        }
    }
}

//! Decides which pods a [fence](crate::fence) deletes, and from which one the cluster continues.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use neap_consensus::VoterState;
use neap_kube_access::{CoordinatorPod, StatefulSetState};

use crate::RecoveryRequest;

/// Time for a silent voter to return. Its container usually restarts within it.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
/// The same if a fence may be needless, or would lose all state. Within it a leader that nobody reaches renews the Lease,
/// and another replica completes its own fence.
pub(super) const PATIENCE_IN_DOUBT: Duration = Duration::from_secs(40);

/// What a replica has read from the API server and from the other replicas.
#[derive(Debug)]
pub(super) struct Survey {
    pub(super) stateful_set: StatefulSetState,
    pub(super) pods: Vec<CoordinatorPod>,
    /// The replicas that answered, and this one, by name.
    pub(super) answers: BTreeMap<String, VoterState>,
}

/// The replica whose log continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Survivor {
    pub(super) request: RecoveryRequest,
    uid: String,
}

/// The way to a new leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Plan {
    /// Without one, this replica forms a new cluster.
    pub(super) survivor: Option<Survivor>,
    /// UIDs of all other pods in which a member may have run.
    fenced: Vec<String>,
    /// How long the plan must stay the same before it is carried out.
    pub(super) patience: Duration,
}

impl Survey {
    /// Returns the plan of the replica `own_pod`, which is not a voter. `None` if it has to wait.
    pub(super) fn plan(&self, own_pod: &str) -> Option<Plan> {
        let set = &self.stateful_set;
        // A persistent disk would return in a new pod, with a new token.
        let may_fence = !set.is_persistent && !set.is_terminating && !set.is_surplus(own_pod);
        if !may_fence || self.has_leader() || !self.is_majority(self.running().count()) {
            return None;
        }
        let survivor = self.best_survivor();
        if survivor.is_none() && (self.has_log() || self.running().next() != Some(own_pod)) {
            return None;
        }
        let is_kept = |pod: &CoordinatorPod| {
            let is_empty = self.answers.get(&pod.name) == Some(&VoterState::Joining);
            (is_empty && pod.first_member.is_none()) || is_survivor(survivor.as_ref(), pod)
        };
        let fenced: Vec<_> = self.pods.iter().filter(|pod| !is_kept(pod)).collect();
        let may_elect = self.is_majority(self.members().filter(|name| *name != own_pod).count());
        let may_be_fencing = |pod: &&CoordinatorPod| pod.first_member.is_none() && !pod.is_pending;
        // While replicas are added, a minority of them can be the majority of the voters.
        let is_silent_member = |pod: &&CoordinatorPod| {
            pod.first_member.is_some() && !self.answers.contains_key(&pod.name)
        };
        let may_lead = self.pods.iter().filter(is_silent_member).count() > 1;
        let may_lose_all = survivor
            .as_ref()
            .is_none_or(|survivor| survivor.request.pod == own_pod);
        let is_in_doubt =
            may_lose_all || may_elect || may_lead || fenced.iter().any(may_be_fencing);
        Some(Plan {
            fenced: fenced.iter().map(|pod| pod.uid.clone()).collect(),
            survivor,
            patience: if is_in_doubt {
                PATIENCE_IN_DOUBT
            } else {
                PATIENCE
            },
        })
    }

    /// Whether a running plan must be abandoned: a leader or a new member has appeared, or the survivor has changed.
    pub(super) fn voids(&self, plan: &Plan) -> bool {
        let survivor = plan.survivor.as_ref();
        let has_joined = |pod: &CoordinatorPod| {
            pod.first_member.is_some()
                && !plan.fenced.contains(&pod.uid)
                && !is_survivor(survivor, pod)
        };
        let is_there = |survivor: &Survivor| {
            let mut survivors = self.pods.iter().filter_map(|pod| self.as_survivor(pod));
            survivors.any(|found| found == *survivor)
        };
        // Without a majority there could be no other plan, and the survivor's answer may only be late.
        let is_gone = !survivor.is_none_or(is_there) && self.is_majority(self.running().count());
        let has_returned = survivor.is_none() && self.has_log();
        self.has_leader() || self.pods.iter().any(has_joined) || is_gone || has_returned
    }

    /// Returns the pods that the plan still has to delete.
    pub(super) fn remaining(&self, plan: &Plan) -> Vec<&CoordinatorPod> {
        self.pods
            .iter()
            .filter(|pod| plan.fenced.contains(&pod.uid))
            .collect()
    }

    /// Returns a member other than the survivor that still answers. A new replica could join it.
    pub(super) fn other_member(&self, plan: &Plan) -> Option<&str> {
        let survivor = plan
            .survivor
            .as_ref()
            .map(|survivor| &*survivor.request.pod);
        self.members().find(|name| Some(*name) != survivor)
    }

    fn is_majority(&self, count: usize) -> bool {
        2 * count > self.stateful_set.ordinals.len()
    }

    /// Returns the desired replicas that have answered, in order.
    fn running(&self) -> impl Iterator<Item = &str> {
        let names = self.answers.keys().map(String::as_str);
        names.filter(|name| !self.stateful_set.is_surplus(name))
    }

    fn members(&self) -> impl Iterator<Item = &str> {
        let members = self
            .answers
            .iter()
            .filter(|(_, state)| **state != VoterState::Joining);
        members.map(|(name, _)| name.as_str())
    }

    fn has_log(&self) -> bool {
        let mut states = self.answers.values();
        states.any(|state| matches!(state, VoterState::Member { last_log: Some(last), .. } if last.index > 0))
    }

    fn has_leader(&self) -> bool {
        let mut states = self.answers.values();
        states.any(|state| {
            matches!(
                state,
                VoterState::Member {
                    has_leader: true,
                    ..
                }
            )
        })
    }

    /// Returns the survivor with the most advanced log. If two logs are equal, the lower ordinal wins.
    fn best_survivor(&self) -> Option<Survivor> {
        let survivors = self.pods.iter().filter_map(|pod| self.as_survivor(pod));
        survivors.max_by_key(|survivor| {
            let name = &survivor.request.pod;
            let last_log = match self.answers.get(name) {
                Some(VoterState::Member { last_log, .. }) => *last_log,
                _ => None,
            };
            (last_log, Reverse(name.clone()))
        })
    }

    /// Returns `None` unless the pod has answered that it has a log.
    fn as_survivor(&self, pod: &CoordinatorPod) -> Option<Survivor> {
        let VoterState::Member {
            cluster, last_log, ..
        } = self.answers.get(&pod.name)?
        else {
            return None;
        };
        // Without the annotation, the answer may come from the process of an earlier pod with this name.
        let has_log = pod.first_member.is_some() && last_log.is_some_and(|last| last.index > 0);
        has_log.then(|| Survivor {
            request: RecoveryRequest {
                cluster: cluster.clone(),
                pod: pod.name.clone(),
            },
            uid: pod.uid.clone(),
        })
    }
}

fn is_survivor(survivor: Option<&Survivor>, pod: &CoordinatorPod) -> bool {
    survivor.is_some_and(|survivor| survivor.uid == pod.uid)
}

#[cfg(test)]
mod tests {
    use neap_consensus::{LogPosition, NodeId};

    use super::*;

    /// Each word describes one pod. A number is a member whose log has this length. The UIDs are the ordinals.
    fn survey(pods: &str) -> Survey {
        let mut survey = Survey {
            stateful_set: StatefulSetState {
                name: "c".into(),
                ordinals: 0..0,
                is_terminating: false,
                recover: None,
                claimant: None,
                is_persistent: false,
                resource_version: "7".into(),
            },
            pods: Vec::new(),
            answers: BTreeMap::new(),
        };
        for (ordinal, word) in pods.split(' ').enumerate() {
            let member = |has_leader, index| VoterState::Member {
                cluster: "a.1".into(),
                node: NodeId(1),
                has_leader,
                last_log: Some(LogPosition {
                    term: 1,
                    node: NodeId(1),
                    index,
                }),
            };
            let (had_member, answer) = match word {
                "silent" => (true, None),
                "pending" | "new-and-silent" => (false, None),
                "new" => (false, Some(VoterState::Joining)),
                "emptied" => (true, Some(VoterState::Joining)),
                "unannotated" => (false, Some(member(false, 9))),
                "follower" => (true, Some(member(true, 9))),
                length => (true, Some(member(false, length.parse().unwrap()))),
            };
            let name = format!("c-{ordinal}");
            survey
                .answers
                .extend(answer.map(|answer| (name.clone(), answer)));
            survey.stateful_set.ordinals.end += 1;
            survey.pods.push(CoordinatorPod {
                name,
                uid: ordinal.to_string(),
                first_member: had_member.then(|| "a.1/1".into()),
                is_pending: word == "pending",
                ..CoordinatorPod::default()
            });
        }
        survey
    }

    #[test]
    fn a_majority_without_a_leader_keeps_only_the_best_log_and_the_new_pods() {
        for (pods, expected) in [
            ("silent new 7", "keep 2, delete 0 after 10s"),
            ("pending new 7", "keep 2, delete 0 after 10s"),
            // This replica is a learner.
            ("silent 3 7", "keep 2, delete 0 1 after 10s"),
            ("emptied emptied 7", "keep 2, delete 0 1 after 10s"),
            ("silent new 7 8 silent", "keep 3, delete 0 2 4 after 40s"),
            ("silent new 7 8 new", "keep 3, delete 0 2 after 10s"),
            ("silent 3 new", "keep 1, delete 0 after 40s"),
            ("silent new unannotated", "wait"),
            ("new-and-silent new 7", "keep 2, delete 0 after 40s"),
            ("7 new 7", "keep 0, delete 2 after 40s"),
            ("silent new new", "keep none, delete 0 after 40s"),
            ("new new silent", "wait"),
            ("silent new follower", "wait"),
            ("silent new silent", "wait"),
            ("silent new 7 silent silent", "wait"),
        ] {
            let described = survey(pods).plan("c-1").map(|plan| {
                let kept = plan.survivor.map_or("none".into(), |survivor| survivor.uid);
                let deleted = plan.fenced.join(" ");
                format!("keep {kept}, delete {deleted} after {:?}", plan.patience)
            });
            assert_eq!(described.as_deref().unwrap_or("wait"), expected, "{pods}");
        }
    }

    #[test]
    fn pods_with_persistent_volumes_are_never_deleted() {
        let mut survey = survey("silent new 7");
        survey.stateful_set.is_persistent = true;
        assert_eq!(survey.plan("c-1"), None);
    }

    #[test]
    fn the_only_log_is_not_deleted_if_it_returns_in_time() {
        let plan = survey("silent new new").plan("c-1").unwrap();
        assert!(!survey("silent new new").voids(&plan));
        assert!(survey("7 new new").voids(&plan));
    }

    #[test]
    fn a_plan_is_void_with_a_leader_with_a_new_member_or_without_its_survivor() {
        let plan = survey("silent new 7").plan("c-1").unwrap();
        assert!(!survey("silent new 8").voids(&plan));
        assert!(!survey("silent new silent").voids(&plan));
        for pods in [
            "silent new follower",
            "silent 3 7",
            "new new silent",
            "silent new new",
        ] {
            assert!(survey(pods).voids(&plan), "{pods}");
        }
    }
}

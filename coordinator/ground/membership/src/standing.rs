//! Keeps a fenced leader from writing when a restore of etcd makes its token valid again.
//!
//! The restore also removes every trace of the recovery. What remains is that the leader has been out of touch with a
//! voter, and with the API server too. After such a gap, any silent pod may lead a newer cluster, and is fenced in turn.

use std::time::Duration;

use neap_consensus::{NodeId, OtherVoter, VoterState};
use neap_kube_access::CoordinatorPod;
use neap_units::clock::BootTime;

use crate::fence_plan::{PATIENCE, PATIENCE_IN_DOUBT};
use crate::policy::{DELETED_POD_TIMEOUT, READ_INTERVAL};

/// Interval between checks while there is no doubt.
const INTERVAL: Duration = Duration::from_secs(5);
/// A longer gap between two successful checks may hide a recovery and a restore.
const MAX_GAP: Duration = Duration::from_secs(30);
/// The API server accepts the token of a deleted pod for this much longer if a finalizer holds the pod.
const HELD_POD_LEEWAY: Duration = Duration::from_secs(60);

/// Whether another cluster may have replaced this replica's.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Doubt {
    None,
    /// There was a gap, and the pods have not been read since.
    Unexamined,
    /// The pods with these UIDs may be in such a cluster.
    Suspects {
        uids: Vec<String>,
        delete_at: BootTime,
    },
    /// No such pod is left, but its process may still write.
    Fading {
        until: BootTime,
    },
}

/// Whether this replica leads, as far as its voters are concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leading {
    No,
    /// The voters are late, but not for so long that they would elect another leader.
    LeaseLapsed,
    WithLease,
}

/// The next step of a check.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Continue with [`Standing::on_stateful_set`].
    ReadStatefulSet,
    /// Continue with [`Standing::on_pods`].
    ReadPods,
    /// Delete these pods by force. If that fails, read the Lease and continue with [`Standing::on_failed_deletion`].
    Delete(Vec<CoordinatorPod>),
    /// The check ends without a doubt. Call [`Standing::set_witnesses`].
    Allow,
    /// The check ends with a doubt, for this reason.
    Warn(String),
    /// The check ends with a doubt, and there is nothing new to report.
    Wait,
}

/// Decides whether this replica's cluster is the only one that can write. It sends no request and reads no clock.
#[derive(Debug)]
pub(super) struct Standing {
    pod_name: String,
    doubt: Doubt,
    /// Start of the latest check.
    check_started: BootTime,
    /// The names under which a member of this cluster has answered that check, with its id.
    answers: Vec<(String, NodeId)>,
    /// Start of the last check that all voters or the API server answered.
    last_contact: BootTime,
    /// The members from before the doubt. A later one cannot speak for the pod that it has replaced.
    witnesses: Vec<NodeId>,
    /// While a suspect cannot be deleted: the last renewal of the Lease, and when this replica first saw it.
    lease_renewal: Option<(Option<String>, BootTime)>,
}

impl Standing {
    pub(super) fn new(pod_name: &str, has_restarted: bool, now: BootTime) -> Self {
        Self {
            pod_name: pod_name.to_owned(),
            // A restart is a gap of unknown length.
            doubt: if has_restarted {
                Doubt::Unexamined
            } else {
                Doubt::None
            },
            check_started: now,
            answers: Vec::new(),
            last_contact: now,
            witnesses: Vec::new(),
            lease_renewal: None,
        }
    }

    /// Returns for how much longer this replica may write.
    pub(super) fn lease_limit(&self, now: BootTime) -> Duration {
        match self.doubt {
            Doubt::None => (self.last_contact + MAX_GAP).since(now),
            _ => Duration::ZERO,
        }
    }

    pub(super) fn next_check(&self) -> BootTime {
        match self.doubt {
            Doubt::None => self.check_started + INTERVAL,
            _ => self.check_started + READ_INTERVAL,
        }
    }

    /// Each check begins by asking the other voters, and continues with [`Self::on_voters`].
    pub(super) fn begin_check(&mut self, members: Vec<NodeId>, now: BootTime) {
        self.check_started = now;
        if self.witnesses.is_empty() {
            self.witnesses = members;
        }
    }

    /// Records the members at a time without a doubt.
    pub(super) fn set_witnesses(&mut self, members: Vec<NodeId>) {
        self.witnesses = members;
    }

    /// A healthy cluster ends its check here, without a request to the API server.
    pub(super) fn on_voters(
        &mut self,
        voters: &[OtherVoter],
        own_cluster: &str,
        now: BootTime,
    ) -> Action {
        self.notice_gap(now);
        let answers = voters.iter().filter_map(|voter| match &voter.state {
            Some(VoterState::Member { cluster, node, .. }) if cluster == own_cluster => {
                Some((voter.name.clone(), *node))
            }
            _ => None,
        });
        self.answers = answers.collect();
        let vouches = |(_, node): &(String, NodeId)| {
            self.doubt == Doubt::None || self.witnesses.contains(node)
        };
        if self.answers.len() < voters.len() || !self.answers.iter().all(vouches) {
            return Action::ReadStatefulSet;
        }
        self.last_contact = self.check_started;
        self.end_doubt()
    }

    /// Any answer shows that the API server accepts this replica's token.
    pub(super) fn on_stateful_set(&mut self, can_be_fenced: bool, now: BootTime) -> Action {
        self.notice_gap(now);
        self.last_contact = self.check_started;
        match self.doubt {
            _ if !can_be_fenced => self.end_doubt(),
            Doubt::Unexamined | Doubt::Suspects { .. } => Action::ReadPods,
            Doubt::Fading { until } if self.check_started < until => Action::Wait,
            Doubt::Fading { .. } | Doubt::None => self.end_doubt(),
        }
    }

    /// The suspects are deleted once this replica has led for a while without them.
    pub(super) fn on_pods(
        &mut self,
        pods: Vec<CoordinatorPod>,
        leading: Leading,
        now: BootTime,
    ) -> Action {
        let suspects = pods.into_iter().filter(|pod| self.is_suspect(pod));
        let (held, deletable): (Vec<_>, Vec<_>) = suspects.partition(|pod| pod.is_held);
        let Some(first) = deletable.first() else {
            let leeway = held.first().map_or(Duration::ZERO, |_| HELD_POD_LEEWAY);
            let pause = leeway + DELETED_POD_TIMEOUT;
            self.doubt = Doubt::Fading { until: now + pause };
            return Action::Warn(format!(
                "this replica writes nothing until all earlier voters answer or {} s have passed",
                pause.as_secs()
            ));
        };
        let delete_at = match self.doubt {
            Doubt::Suspects { delete_at, .. } if leading != Leading::No => delete_at,
            _ => now + PATIENCE,
        };
        let suspects = held.iter().chain(&deletable);
        let uids = suspects.map(|pod| pod.uid.clone()).collect();
        self.doubt = Doubt::Suspects { uids, delete_at };
        if now < delete_at {
            self.lease_renewal = None;
            Action::Warn(format!(
                "this replica writes nothing until {} answers or is gone",
                first.name
            ))
        } else if leading == Leading::WithLease {
            Action::Delete(deletable)
        } else {
            Action::Wait
        }
    }

    /// A missing permission, or a webhook on the lost node, must not stop a majority for ever. So the doubt ends once
    /// nobody has renewed the Lease for so long that no other leader reaches the API server.
    pub(super) fn on_failed_deletion(
        &mut self,
        problem: String,
        renewal: Option<String>,
        now: BootTime,
    ) -> Action {
        self.lease_renewal.take_if(|(known, _)| *known != renewal);
        let (_, since) = self.lease_renewal.get_or_insert((renewal, now));
        if now.since(*since) >= PATIENCE_IN_DOUBT {
            self.end_doubt()
        } else {
            Action::Warn(problem)
        }
    }

    /// Ends a check in which a read has failed.
    pub(super) fn on_error(&mut self, is_unauthorized: bool) {
        // Another leader may have been unable to renew the Lease too.
        self.lease_renewal = None;
        if is_unauthorized {
            self.doubt = Doubt::Unexamined;
        }
    }

    fn end_doubt(&mut self) -> Action {
        self.doubt = Doubt::None;
        Action::Allow
    }

    fn notice_gap(&mut self, now: BootTime) {
        if now.since(self.last_contact) >= MAX_GAP {
            self.doubt = Doubt::Unexamined;
        }
    }

    fn is_suspect(&self, pod: &CoordinatorPod) -> bool {
        // Without the annotation, the answer may come from the process of an earlier pod with this name.
        let has_answered =
            pod.first_member.is_some() && self.answers.iter().any(|(name, _)| *name == pod.name);
        let is_cleared =
            matches!(&self.doubt, Doubt::Suspects { uids, .. } if !uids.contains(&pod.uid));
        pod.name != self.pod_name && !has_answered && !is_cleared
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a restarted replica beside a silent pod every 2 s. Deletions fail, and the Lease is renewed until the second
    /// `renewed_until`. Returns the seconds of the first deletion and of the first write.
    fn first_deletion_and_write(
        leading: fn(i64) -> Leading,
        renewed_until: i64,
    ) -> (Option<i64>, Option<i64>) {
        let voters = [OtherVoter {
            name: "silent".into(),
            node: NodeId(2),
            state: None,
        }];
        let pods = vec![CoordinatorPod {
            name: "silent".into(),
            ..CoordinatorPod::default()
        }];
        let mut standing = Standing::new("own", true, BootTime::from_micros(0));
        let mut deletion = None;
        for second in (0..200).step_by(2) {
            let now = BootTime::from_micros(second * 1_000_000);
            standing.begin_check(vec![NodeId(1), NodeId(2)], now);
            assert_eq!(
                standing.on_voters(&voters, "a.1", now),
                Action::ReadStatefulSet
            );
            assert_eq!(standing.on_stateful_set(true, now), Action::ReadPods);
            if standing.on_pods(pods.clone(), leading(second), now) == Action::Delete(pods.clone())
            {
                deletion = deletion.or(Some(second));
                let renewal = second.min(renewed_until).to_string();
                standing.on_failed_deletion(String::new(), Some(renewal), now);
            }
            if !standing.lease_limit(now).is_zero() {
                return (deletion, Some(second));
            }
        }
        (deletion, None)
    }

    #[test]
    fn a_leader_that_cannot_delete_a_suspect_waits_until_the_lease_is_abandoned() {
        for (renewed_until, write) in [(0, Some(50)), (60, Some(100)), (200, None)] {
            let seconds = first_deletion_and_write(|_| Leading::WithLease, renewed_until);
            assert_eq!(seconds, (Some(10), write));
        }
    }

    #[test]
    fn a_lapse_postpones_a_deletion_but_restarts_no_wait() {
        let leading = |second| match second % 4 {
            0 => Leading::WithLease,
            _ => Leading::LeaseLapsed,
        };
        assert_eq!(first_deletion_and_write(leading, 0), (Some(12), Some(52)));
    }

    #[test]
    fn the_end_of_a_leadership_restarts_both_waits() {
        let leading = |second| match second {
            30 => Leading::No,
            _ => Leading::WithLease,
        };
        assert_eq!(first_deletion_and_write(leading, 0), (Some(10), Some(80)));
        assert_eq!(first_deletion_and_write(|_| Leading::No, 0), (None, None));
    }
}

//! The loop that observes the cluster and acts on it.

use std::sync::Arc;
use std::time::Duration;

use neap_consensus::Consensus;
use neap_kube_access::{Claimant, CoordinatorPod, StatefulSetClient, StatefulSetState};
use neap_units::clock::{BootTime, Clock};

use super::fence::{Fence, is_fenced};
use super::problem_log::ProblemLog;
use super::recovery::check_majority_lost;
use super::{Action, Exit, Observation, Policy};

/// Interval between observations of the Raft status.
const OBSERVE_INTERVAL: Duration = Duration::from_secs(1);
/// The time without a leader begins this long after its last message. It sends several per second.
const LEADER_LOST_AFTER: Duration = Duration::from_secs(1);

/// Removes dead members while this replica leads, and detects that this replica has to restart or recover the cluster.
pub struct Reconciler {
    consensus: Consensus,
    stateful_set: StatefulSetClient,
    policy: Policy,
    fence: Fence,
    clock: Arc<dyn Clock>,
    /// Term of the current leadership and its start, if this replica leads.
    leading_since: Option<(u64, BootTime)>,
    /// When this replica last had a leader.
    last_had_leader: BootTime,
    /// Since when the majority is known to be lost for good.
    majority_lost_since: Option<BootTime>,
    /// When the StatefulSet was last read.
    last_read: BootTime,
    problems: ProblemLog,
}

impl Reconciler {
    /// Creates the reconciler of the replica `consensus`.
    pub fn new(
        consensus: Consensus,
        stateful_set: StatefulSetClient,
        policy: Policy,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let now = clock.boottime();
        Self {
            fence: Fence::new(
                consensus.clone(),
                stateful_set.clone(),
                policy.pod_name(),
                clock.clone(),
            ),
            consensus,
            stateful_set,
            policy,
            clock,
            leading_since: None,
            last_had_leader: now,
            majority_lost_since: None,
            last_read: now,
            problems: ProblemLog::new("cannot reconcile the members of the cluster"),
        }
    }

    /// Runs until the service has to stop.
    pub async fn run(mut self) -> Exit {
        loop {
            let started = self.clock.boottime();
            if let Some(exit) = self.reconcile().await {
                return exit;
            }
            self.clock.sleep_until(started + OBSERVE_INTERVAL).await;
        }
    }

    /// Observes the cluster and acts once. Returns why the service has to stop, if it has to.
    async fn reconcile(&mut self) -> Option<Exit> {
        // Boxed, because requests to the API server make it large.
        Box::pin(self.fence.advance()).await;
        let observation = self.observe();
        let Action::ReadStatefulSet { min_interval } = self.policy.next_action(&observation) else {
            return None;
        };
        let now = self.clock.boottime();
        if now.since(self.last_read) < min_interval {
            return None;
        }
        self.last_read = now;
        let result = Box::pin(self.read_and_act()).await;
        if observation.leaderless_for.is_zero() {
            // The Raft status was not observed meanwhile, so this time does not count as time without a leader.
            self.last_had_leader = self.clock.boottime();
        }
        match result {
            Ok(exit) => {
                self.problems.clear();
                exit
            }
            Err(problem) => {
                self.problems.warn(problem);
                None
            }
        }
    }

    /// Observes the Raft status of this replica.
    fn observe(&mut self) -> Observation {
        let now = self.clock.boottime();
        let status = self.consensus.status();
        let term = self.consensus.raft_tenure().map(|leader| leader.term);
        self.leading_since = term.map(|term| match self.leading_since {
            Some((known_term, since)) if known_term == term => (term, since),
            _ => (term, now),
        });
        let is_joining = status.node.is_none();
        let has_leader = status
            .last_contact
            .is_some_and(|elapsed| elapsed < LEADER_LOST_AFTER);
        // A leader that has lost its majority stays leader, but its tenure ends.
        if is_joining || has_leader || self.leading_since.is_some() {
            self.last_had_leader = now;
            self.majority_lost_since = None;
        }
        Observation {
            status,
            leader_timeout: self.consensus.timings().leader_timeout(),
            leading_for: self.leading_since.map(|(_, since)| now.since(since)),
            leaderless_for: now.since(self.last_had_leader),
            stateful_set: None,
            majority_lost: None,
        }
    }

    /// Observes the Raft status again, because it may have changed since the last request to the API server.
    fn observe_with(&mut self, stateful_set: &StatefulSetState) -> Observation {
        Observation {
            stateful_set: Some(stateful_set.clone()),
            ..self.observe()
        }
    }

    /// Reads the StatefulSet, decides and acts.
    async fn read_and_act(&mut self) -> Result<Option<Exit>, String> {
        let mut stateful_set = self
            .stateful_set
            .read()
            .await
            .map_err(|error| format!("cannot read the StatefulSet: {error}"))?;
        // A claim can outlast its reason: the majority returns in time, or etcd is restored.
        if let Some(claimant) = &stateful_set.claimant
            && !is_fenced(&self.read_pods().await?, self.policy.pod_name(), claimant)
        {
            stateful_set.recover = None;
        }
        let mut observation = self.observe_with(&stateful_set);
        let mut action = self.policy.next_action(&observation);
        if action == Action::CheckMajority {
            let majority_lost = self.check_majority().await?;
            observation = Observation {
                majority_lost: Some(majority_lost),
                ..self.observe_with(&stateful_set)
            };
            action = self.policy.next_action(&observation);
        }
        if let Action::RequestRecovery(request) = &action {
            // Fails if another survivor was first.
            let requested = self
                .stateful_set
                .request_recovery(&stateful_set, &request.to_string(), &Claimant::Survivor)
                .await
                .map_err(|error| format!("cannot request the recovery {request}: {error}"))?;
            tracing::warn!(%request, "a majority is lost for good; requested a recovery from this replica");
            observation = self.observe_with(&requested);
            action = self.policy.next_action(&observation);
        }
        match action {
            Action::Wait
            | Action::ReadStatefulSet { .. }
            | Action::CheckMajority
            | Action::RequestRecovery(_) => Ok(None),
            Action::Remove(members) => {
                for member in members {
                    self.consensus.remove(member.node).await.map_err(|error| {
                        format!("cannot remove member {}: {error}", member.name)
                    })?;
                    tracing::warn!(
                        id = %member.node,
                        name = member.name,
                        silent_for = ?member.last_ack.or(observation.leading_for).unwrap_or_default(),
                        "removed a dead member that is not desired"
                    );
                }
                Ok(None)
            }
            Action::Exit(exit) => Ok(Some(exit)),
            Action::RefuseRecovery(reason) => Err(format!("no leader and no recovery: {reason}")),
        }
    }

    async fn read_pods(&self) -> Result<Vec<CoordinatorPod>, String> {
        let pods = self.stateful_set.read_pods().await;
        pods.map_err(|error| format!("cannot read the pods: {error}"))
    }

    /// Returns how long the majority has been lost for good, or why that is not proven.
    async fn check_majority(&mut self) -> Result<Result<Duration, String>, String> {
        let pods = self.read_pods().await?;
        let others = self.consensus.ask_voters().await;
        let status = self.consensus.status();
        let checked = check_majority_lost(self.policy.pod_name(), &status, &others, &pods);
        let now = self.clock.boottime();
        if checked.is_err() {
            self.majority_lost_since = None;
        }
        Ok(checked.map(|()| now.since(*self.majority_lost_since.get_or_insert(now))))
    }
}

#[cfg(test)]
#[path = "recovery_test.rs"]
mod recovery_tests;

#[cfg(test)]
mod tests {
    use neap_fakes::{ApiServer, STATEFUL_SET_PATH, stateful_set};
    use neap_kube_access::RECOVER_ANNOTATION;
    use neap_replicas::Replicas;
    use neap_units::clock::SystemClock;
    use serde_json::json;

    use super::*;
    use crate::RecoveryRequest;

    /// Timeout of each wait. The tests do not measure speed.
    const DEADLINE: Duration = Duration::from_secs(60);

    fn reconciler(replicas: &Replicas, ordinal: usize) -> (ApiServer, Reconciler) {
        let (server, client) = ApiServer::new();
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let reader = StatefulSetClient::new(client, clock.clone(), "neap", "neap-coordinator");
        let policy = Policy::new(&format!("neap-coordinator-{ordinal}"), 0..3);
        let consensus = replicas.members()[ordinal].clone();
        (server, Reconciler::new(consensus, reader, policy, clock))
    }

    /// Reconciles without the minimum interval between reads.
    async fn reconcile_now(reconciler: &mut Reconciler) {
        reconciler.last_read = BootTime::from_micros(0);
        assert_eq!(reconciler.reconcile().await, None);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_leader_removes_a_dead_member_and_reads_the_stateful_set_only_then() {
        let replicas = Replicas::formed(3).await;
        let leader = replicas.leader().await;
        let member = replicas.members()[leader].clone();
        let dead = &replicas.members()[(leader + 1) % 3];
        let dead_id = dead.status().node;
        let (server, mut reconciler) = reconciler(&replicas, leader);
        reconcile_now(&mut reconciler).await;
        assert_eq!(server.count(STATEFUL_SET_PATH), 0, "all members respond");

        dead.shutdown().await;
        reconciler.policy.dead_after = Duration::from_secs(2);
        server.get(STATEFUL_SET_PATH, stateful_set(json!({"replicas": 3})));
        let read = async {
            while server.count(STATEFUL_SET_PATH) == 0 {
                reconcile_now(&mut reconciler).await;
                assert_eq!(reconciler.problems.last, "");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let read = tokio::time::timeout(DEADLINE, read).await;
        read.expect("the dead member is detected");
        assert_eq!(member.status().members.len(), 3, "it is desired");
        // No replica is desired any more, but a member that responds must stay.
        server.get(STATEFUL_SET_PATH, stateful_set(json!({"replicas": 0})));
        let removed = async {
            while member.status().members.len() == 3 {
                // Leadership may move on a machine that is overloaded.
                reconcile_now(&mut reconciler).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let removed = tokio::time::timeout(DEADLINE, removed).await;
        removed.expect("it is removed");
        let remaining = member.status().members;
        assert!(
            remaining.iter().all(|member| Some(member.node) != dead_id),
            "{remaining:?}"
        );
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_replica_reads_the_recovery_request_only_without_a_leader() {
        let replicas = Replicas::formed(3).await;
        let survivor = (replicas.leader().await + 1) % 3;
        let cluster = replicas.members()[survivor].status().cluster;
        let pod = format!("neap-coordinator-{survivor}");
        let (server, reconciler) = reconciler(&replicas, survivor);
        let running = tokio::spawn(reconciler.run());

        let mut stateful_set = stateful_set(json!({"replicas": 3}));
        stateful_set["metadata"]["annotations"] =
            json!({RECOVER_ANNOTATION: format!("{cluster}@{pod}")});
        server.get(STATEFUL_SET_PATH, stateful_set);
        tokio::time::sleep(OBSERVE_INTERVAL * 2).await;
        assert_eq!(server.count(STATEFUL_SET_PATH), 0, "it has a leader");
        for (ordinal, other) in replicas.members().iter().enumerate() {
            if ordinal != survivor {
                other.shutdown().await;
            }
        }
        let exit = tokio::time::timeout(DEADLINE, running).await;
        let exit = exit.expect("the request is read").unwrap();
        assert_eq!(exit, Exit::Recover(RecoveryRequest { cluster, pod }));
    }
}

//! The loop that sends the requests of a [`Standing`], and limits the lease as that decides.

use std::sync::Arc;
use std::time::Duration;

use neap_consensus::{Consensus, NodeId};
use neap_kube_access::{CoordinatorPod, StatefulSetClient, StatefulSetError};
use neap_units::clock::Clock;

use crate::problem_log::ProblemLog;
use crate::standing::{Action, Leading, Standing};

/// As long as the longest write, so that an API server that is fast enough for scaling causes no gap.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Withholds the lease of this replica unless its cluster is the only one that can write.
pub struct LeaseLimiter {
    consensus: Consensus,
    stateful_set: StatefulSetClient,
    pod_name: String,
    clock: Arc<dyn Clock>,
    standing: Standing,
    pub(super) problems: ProblemLog,
}

impl LeaseLimiter {
    /// Withholds the lease until the first check.
    pub fn new(
        consensus: Consensus,
        stateful_set: StatefulSetClient,
        pod_name: &str,
        clock: Arc<dyn Clock>,
    ) -> Self {
        consensus.limit_lease(Duration::ZERO);
        Self {
            standing: Standing::new(pod_name, consensus.has_restarted(), clock.boottime()),
            consensus,
            stateful_set: stateful_set.with_request_timeout(REQUEST_TIMEOUT),
            pod_name: pod_name.to_owned(),
            problems: ProblemLog::new("cannot rule out that another cluster has replaced this one"),
            clock,
        }
    }

    /// Runs until it is dropped. Followers run it too, so that a failover takes no longer.
    pub async fn run(mut self) {
        // Raft reports the members of a log shortly after it has opened it.
        while self.consensus.status().last_log.is_some() && self.members().is_empty() {
            let soon = self.clock.boottime() + Duration::from_millis(10);
            self.clock.sleep_until(soon).await;
        }
        loop {
            Box::pin(self.check()).await;
            self.clock.sleep_until(self.standing.next_check()).await;
        }
    }

    /// Extends or withholds the lease.
    pub(super) async fn check(&mut self) {
        if let Err(error) = self.send_requests().await {
            self.standing.on_error(error.is_unauthorized());
            self.problems.warn(error.to_string());
        }
        let limit = self.standing.lease_limit(self.clock.boottime());
        self.consensus.limit_lease(limit);
    }

    async fn send_requests(&mut self) -> Result<(), StatefulSetError> {
        self.standing
            .begin_check(self.members(), self.clock.boottime());
        let voters = self.consensus.ask_voters().await;
        let cluster = self.consensus.status().cluster;
        let mut action = self
            .standing
            .on_voters(&voters, &cluster, self.clock.boottime());
        loop {
            action = match action {
                Action::ReadStatefulSet => {
                    let can_be_fenced = self.can_be_fenced().await?;
                    self.standing
                        .on_stateful_set(can_be_fenced, self.clock.boottime())
                }
                Action::ReadPods => {
                    let pods = self.stateful_set.read_pods().await?;
                    self.standing
                        .on_pods(pods, self.leading(), self.clock.boottime())
                }
                Action::Delete(pods) => {
                    let Err(problem) = self.delete(&pods).await else {
                        return Ok(());
                    };
                    let renewal = self.stateful_set.read_lease_renewal().await?;
                    self.standing
                        .on_failed_deletion(problem, renewal, self.clock.boottime())
                }
                Action::Allow => {
                    self.standing.set_witnesses(self.members());
                    self.problems.clear();
                    return Ok(());
                }
                Action::Warn(problem) => {
                    self.problems.warn(problem);
                    return Ok(());
                }
                Action::Wait => return Ok(()),
            };
        }
    }

    /// Only the pods of a StatefulSet with `emptyDir` volumes are fenced.
    async fn can_be_fenced(&self) -> Result<bool, StatefulSetError> {
        match self.stateful_set.read().await {
            Err(StatefulSetError::NotFound) => Ok(false),
            state => Ok(!state?.is_persistent),
        }
    }

    async fn delete(&self, pods: &[CoordinatorPod]) -> Result<(), String> {
        for pod in pods {
            let deleted = self.stateful_set.force_delete(pod).await;
            deleted.map_err(|error| format!("cannot delete {}: {error}", pod.name))?;
            let note = format!(
                "deleted {}, which may have recovered the cluster while {} was out of touch",
                pod.name, self.pod_name
            );
            self.stateful_set
                .report_recovery(&self.pod_name, "CoordinatorFenced", &note)
                .await;
        }
        Ok(())
    }

    fn leading(&self) -> Leading {
        if self.consensus.raft_lease().is_some() {
            Leading::WithLease
        } else if self.consensus.raft_tenure().is_some() {
            Leading::LeaseLapsed
        } else {
            Leading::No
        }
    }

    fn members(&self) -> Vec<NodeId> {
        let members = self.consensus.status().members;
        members.iter().map(|member| member.node).collect()
    }
}

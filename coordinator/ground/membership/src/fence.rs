//! Recovers a cluster on `emptyDir` volumes although some of its members are silent.
//!
//! A silent member may still lead, together with the process of a pod that was deleted by force. So its pod is deleted
//! first. The API server then refuses its token, whatever it writes and whichever release it runs.
//!
//! A replica that waits to become a voter does this, and not the survivor: during an upgrade, only the former has the new
//! release.

use std::sync::Arc;
use std::time::Duration;

use neap_consensus::{Consensus, Forming};
use neap_kube_access::{Claimant, CoordinatorPod, StatefulSetClient, StatefulSetError};
use neap_units::clock::{BootTime, Clock};

use crate::fence_plan::{Plan, Survey};
use crate::policy::{DELETED_POD_TIMEOUT, READ_INTERVAL};
use crate::problem_log::ProblemLog;
use crate::recovery::CONSEQUENCES;

/// How far a fence has got. Nothing of it is stored: after a restart, it begins again.
#[derive(Debug, Clone)]
enum Phase {
    Idle,
    /// Waiting to see whether the plan stays the same.
    Planned {
        plan: Plan,
        /// If it changes, the cluster has a leader that this replica does not reach.
        lease_renewal: Option<String>,
        /// Counted in surveys, so that an outage of the API server adds nothing.
        observed_for: Duration,
    },
    /// Some of the plan's pods may still exist.
    Deleting(Plan),
    /// They are gone, but their processes may write for a while.
    Deleted {
        plan: Plan,
        since: BootTime,
    },
}

/// Deletes the pods of former members, and then has the cluster recovered or forms a new one.
pub(super) struct Fence {
    consensus: Consensus,
    stateful_set: StatefulSetClient,
    pod_name: String,
    clock: Arc<dyn Clock>,
    phase: Phase,
    /// The last plan whose pods this replica was not allowed to delete.
    refused: Option<Plan>,
    last_survey: BootTime,
    problems: ProblemLog,
}

impl Fence {
    pub(super) fn new(
        consensus: Consensus,
        stateful_set: StatefulSetClient,
        pod_name: &str,
        clock: Arc<dyn Clock>,
    ) -> Self {
        // Until the kind of the volumes is known.
        consensus.set_forming(Forming::WithAll);
        Self {
            consensus,
            stateful_set,
            pod_name: pod_name.to_owned(),
            phase: Phase::Idle,
            refused: None,
            last_survey: clock.boottime(),
            problems: ProblemLog::new("this replica is no voter, and cannot recover the cluster"),
            clock,
        }
    }

    /// Takes the next step if one is due. A voter does nothing.
    pub(super) async fn advance(&mut self) {
        let now = self.clock.boottime();
        if self.consensus.status().is_voter {
            self.phase = Phase::Idle;
        } else if now.since(self.last_survey) >= READ_INTERVAL {
            self.last_survey = now;
            if let Err(error) = self.survey_and_act().await {
                if error.is_refusal() {
                    if let Phase::Deleting(plan) = &self.phase {
                        self.refused = Some(plan.clone());
                    }
                    self.phase = Phase::Idle;
                }
                self.problems.warn(error.to_string());
            }
        }
    }

    async fn survey_and_act(&mut self) -> Result<(), StatefulSetError> {
        let survey = Survey {
            stateful_set: self.stateful_set.read().await?,
            pods: self.stateful_set.read_pods().await?,
            // Last, because the API server may be slow.
            answers: self.consensus.ask_replicas().await,
        };
        match self.phase.clone() {
            Phase::Deleting(plan) if !survey.voids(&plan) => self.delete(plan, &survey).await,
            Phase::Deleted { plan, since } if !survey.voids(&plan) => {
                if !survey.remaining(&plan).is_empty() {
                    // A restore of etcd has brought them back.
                    self.phase = Phase::Deleting(plan);
                } else if self.last_survey.since(since) >= DELETED_POD_TIMEOUT {
                    self.complete(&plan, &survey).await?;
                }
                Ok(())
            }
            _ => self.plan(&survey).await,
        }
    }

    /// Makes a plan, and starts to carry it out once it has been the same for long enough.
    async fn plan(&mut self, survey: &Survey) -> Result<(), StatefulSetError> {
        if !matches!(self.phase, Phase::Planned { .. }) {
            self.phase = Phase::Idle;
        }
        let plan = survey.plan(&self.pod_name);
        // Where no fence is possible, one Pending pod must not keep the others from forming a cluster.
        let is_refused = plan.is_some() && plan == self.refused;
        self.consensus
            .set_forming(if survey.stateful_set.is_persistent || is_refused {
                Forming::WithMajority
            } else {
                Forming::WithAll
            });
        let Some(plan) = plan else {
            self.phase = Phase::Idle;
            return Ok(());
        };
        let lease_renewal = self.stateful_set.read_lease_renewal().await?;
        let observed_for = match &self.phase {
            Phase::Planned {
                plan: earlier,
                lease_renewal: renewal,
                observed_for,
            } if *earlier == plan && *renewal == lease_renewal => *observed_for + READ_INTERVAL,
            Phase::Planned { .. } => {
                // The silent pod may lead after all.
                self.refused = None;
                READ_INTERVAL
            }
            _ => READ_INTERVAL,
        };
        if observed_for < plan.patience {
            self.phase = Phase::Planned {
                plan,
                lease_renewal,
                observed_for,
            };
            return Ok(());
        }
        if plan.survivor.is_none() {
            self.consensus.set_forming(Forming::Reserved);
        }
        self.phase = Phase::Deleting(plan.clone());
        self.delete(plan, survey).await
    }

    /// Deletes the plan's pods. Only a list without them proves that they are gone: a finalizer may hold one.
    async fn delete(&mut self, plan: Plan, survey: &Survey) -> Result<(), StatefulSetError> {
        let mut remaining = survey.remaining(&plan);
        if remaining.is_empty() {
            let since = self.clock.boottime();
            self.phase = Phase::Deleted { plan, since };
        }
        // If this replica has been a member, its successor completes the recovery.
        remaining.sort_by_key(|pod| pod.name == self.pod_name);
        for pod in remaining {
            self.stateful_set.force_delete(pod).await?;
            if pod.is_held {
                self.problems
                    .warn(format!("a finalizer holds the pod {}", pod.name));
                continue;
            }
            let note = format!(
                "deleted {}, so that the coordinators can get a leader without it; {CONSEQUENCES}",
                pod.name
            );
            self.stateful_set
                .report_recovery(&self.pod_name, "CoordinatorFenced", &note)
                .await;
        }
        Ok(())
    }

    /// Requests the recovery from the survivor, or forms a cluster. It is repeated until there is a leader.
    async fn complete(&mut self, plan: &Plan, survey: &Survey) -> Result<(), StatefulSetError> {
        if let Some(name) = survey.other_member(plan) {
            self.problems
                .warn(format!("{name} still answers as a member"));
            return Ok(());
        }
        let Some(survivor) = &plan.survivor else {
            self.consensus.set_forming(Forming::Now);
            return Ok(());
        };
        let (set, request) = (&survey.stateful_set, survivor.request.to_string());
        let is_valid =
            |claimant: &Claimant| is_fenced(&survey.pods, &survivor.request.pod, claimant);
        let is_requested =
            set.recover.as_ref() == Some(&request) && set.claimant.as_ref().is_none_or(is_valid);
        let own = survey.pods.iter().find(|pod| pod.name == self.pod_name);
        if let Some(own) = own.filter(|_| !is_requested) {
            self.stateful_set
                .request_recovery(set, &request, &Claimant::Fencer(own.uid.clone()))
                .await?;
            tracing::warn!(
                request,
                "no former member can write any more; requested a recovery"
            );
        }
        Ok(())
    }
}

/// Whether the fence of `claimant` still holds: its pod exists, and only `survivor` has had a member.
pub(super) fn is_fenced(pods: &[CoordinatorPod], survivor: &str, claimant: &Claimant) -> bool {
    // A survivor acts on its own claim at once. If it finds one later, it has to prove the loss again.
    let Claimant::Fencer(uid) = claimant else {
        return false;
    };
    let others = || pods.iter().filter(|pod| pod.name != survivor);
    others().any(|pod| pod.uid == *uid) && others().all(|pod| pod.first_member.is_none())
}

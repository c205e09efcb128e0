//! Publishes who leads, for people and their tools: in the Lease `neap-coordinator`, in the label
//! `neap.dev/role=leader` of the leader's pod, and in an Event when leadership moves.
//!
//! None of these decides who leads: consensus does.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{Api, ListParams, ObjectMeta, Patch, PostParams};
use kube::{Client, ResourceExt};
use neap_api::annotations::LEADER_ID;
use neap_cluster::FIELD_MANAGER;
use neap_consensus::{Consensus, LeaderId, LeaderView};
use neap_kube_access::{COORDINATOR_LEASE, NewEvent, Regarding, patch_params};
use neap_units::clock::Clock;
use serde_json::json;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Label of the leader's pod.
const ROLE_LABEL: &str = "neap.dev/role";
/// `leaseDurationSeconds` of the Lease.
const LEASE_SECONDS: i32 = 60;
/// Interval between renewals: a third of the duration.
const RENEW_INTERVAL: Duration = Duration::from_secs(20);
/// Interval at which a leader checks whether a lapse of its Raft lease has ended.
const LAPSE_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A Lease without a renewal for 40 s counts as abandoned, so a request that hangs must be repeated before then.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after a failed write.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Publishes the leadership of this replica on the API server.
pub struct LeaderLabeler {
    leases: Api<Lease>,
    pods: Api<Pod>,
    client: Client,
    clock: Arc<dyn Clock>,
    namespace: String,
    pod_name: String,
    /// The latest transition of the Lease, until its Event is recorded.
    unrecorded_transition: Option<Transition>,
}

impl LeaderLabeler {
    /// Creates a labeler for the coordinator's pod `namespace/pod_name`.
    pub fn new(client: Client, clock: Arc<dyn Clock>, namespace: &str, pod_name: &str) -> Self {
        Self {
            leases: Api::namespaced(client.clone(), namespace),
            pods: Api::namespaced(client.clone(), namespace),
            client,
            clock,
            namespace: namespace.to_owned(),
            pod_name: pod_name.to_owned(),
            unrecorded_transition: None,
        }
    }

    /// Publishes changes of `leader_view` until `stop` is cancelled, then removes this pod's label. While this replica
    /// leads without a lease, the label stays and nothing is written.
    pub async fn run(
        mut self,
        mut leader_view: watch::Receiver<LeaderView>,
        consensus: Consensus,
        stop: CancellationToken,
    ) {
        // The last leadership of this replica that was published without an error.
        let mut published: Option<LeaderId> = None;
        // Whether this pod may have the label. A failed attempt may have set it before it failed.
        let mut may_have_label = false;
        let mut failing = false;
        loop {
            let leadership = leader_view.borrow_and_update().own_leadership();
            let result = match leadership {
                Some(id) => {
                    may_have_label = true;
                    let publishing = Box::pin(self.publish(id, published != Some(id)));
                    let Some(result) = consensus.under_lease(id, publishing).await else {
                        let next_check = self.clock.boottime() + LAPSE_CHECK_INTERVAL;
                        tokio::select! {
                            () = stop.cancelled() => break,
                            () = self.clock.sleep_until(next_check) => continue,
                        }
                    };
                    result
                }
                None if may_have_label => self.set_role(&self.pod_name, None).await,
                None => Ok(()),
            };
            let delay = match result {
                Ok(()) => {
                    published = leadership;
                    may_have_label = leadership.is_some();
                    failing = false;
                    RENEW_INTERVAL
                }
                Err(error) => {
                    if !failing {
                        tracing::warn!(%error, retry_in = ?RETRY_DELAY, "cannot publish who leads");
                        failing = true;
                    }
                    RETRY_DELAY
                }
            };
            let due = self.clock.boottime() + delay;
            tokio::select! {
                () = stop.cancelled() => break,
                changed = leader_view.changed() => if changed.is_err() { break },
                () = self.clock.sleep_until(due) => {}
            }
        }
        if may_have_label {
            // Best effort: the next leader removes labels that are left over.
            let _ = self.set_role(&self.pod_name, None).await;
        }
    }

    /// Renews the Lease. For a new leadership it also moves the label and records an Event.
    async fn publish(&mut self, id: LeaderId, is_new: bool) -> Result<(), kube::Error> {
        if let Some(transition) = self.write_lease(id).await? {
            self.unrecorded_transition = Some(transition);
        }
        // A restore of etcd brings back the label of a former leader together with its Lease.
        if is_new || self.unrecorded_transition.is_some() {
            let selector = ListParams::default().labels(&format!("{ROLE_LABEL}=leader"));
            for pod in self
                .with_timeout(self.pods.list_metadata(&selector))
                .await?
            {
                let name = pod.name_any();
                if name != self.pod_name {
                    self.set_role(&name, None).await?;
                }
            }
            self.set_role(&self.pod_name, Some("leader")).await?;
        }
        if let Some(transition) = &self.unrecorded_transition {
            self.record_event(id, transition).await?;
            self.unrecorded_transition = None;
        }
        Ok(())
    }

    /// Creates or renews the Lease. Returns the transition, or `None` if the Lease already named this leadership.
    async fn write_lease(&self, id: LeaderId) -> Result<Option<Transition>, kube::Error> {
        let now = self.clock.wall();
        let Some(current) = self
            .with_timeout(self.leases.get_opt(COORDINATOR_LEASE))
            .await?
        else {
            let lease = Lease {
                metadata: ObjectMeta {
                    name: Some(COORDINATOR_LEASE.to_owned()),
                    annotations: Some([(LEADER_ID.key.to_owned(), id.to_string())].into()),
                    ..ObjectMeta::default()
                },
                spec: Some(LeaseSpec {
                    holder_identity: Some(self.pod_name.clone()),
                    lease_duration_seconds: Some(LEASE_SECONDS),
                    acquire_time: Some(MicroTime(now)),
                    renew_time: Some(MicroTime(now)),
                    lease_transitions: Some(0),
                    ..LeaseSpec::default()
                }),
            };
            let params = PostParams {
                field_manager: Some(FIELD_MANAGER.to_owned()),
                ..PostParams::default()
            };
            self.with_timeout(self.leases.create(&params, &lease))
                .await?;
            return Ok(Some(Transition {
                time: now,
                former_holder: None,
            }));
        };
        let is_renewal = current
            .annotations()
            .get(LEADER_ID.key)
            .is_some_and(|current_id| *current_id == id.to_string());
        let spec = current.spec.unwrap_or_default();
        let mut patch = json!({
            "metadata": {"annotations": {LEADER_ID.key: id.to_string()}},
            "spec": {"holderIdentity": self.pod_name, "leaseDurationSeconds": LEASE_SECONDS, "renewTime": MicroTime(now)},
        });
        if !is_renewal {
            patch["spec"]["acquireTime"] = json!(MicroTime(now));
            patch["spec"]["leaseTransitions"] = json!(spec.lease_transitions.unwrap_or(0) + 1);
        }
        let (params, patch) = (patch_params(), Patch::Merge(patch));
        self.with_timeout(self.leases.patch(COORDINATOR_LEASE, &params, &patch))
            .await?;
        Ok((!is_renewal).then_some(Transition {
            time: now,
            former_holder: spec.holder_identity,
        }))
    }

    /// Sets the role label of a pod, or removes it if `role` is `None`. Succeeds if the pod does not exist.
    async fn set_role(&self, pod_name: &str, role: Option<&str>) -> Result<(), kube::Error> {
        let patch = Patch::Merge(json!({"metadata": {"labels": {ROLE_LABEL: role}}}));
        let patched = self
            .with_timeout(self.pods.patch_metadata(pod_name, &patch_params(), &patch))
            .await;
        match patched {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            result => result.map(|_| ()),
        }
    }

    async fn record_event(&self, id: LeaderId, transition: &Transition) -> Result<(), kube::Error> {
        let note = match transition.former_holder.as_deref() {
            Some(former) if former != self.pod_name => {
                format!("{} leads as {id}, after {former}", self.pod_name)
            }
            _ => format!("{} leads as {id}", self.pod_name),
        };
        let event = NewEvent {
            regarding: Regarding {
                api_version: "coordination.k8s.io/v1",
                kind: "Lease",
                namespace: &self.namespace,
                name: COORDINATOR_LEASE,
                uid: None,
            },
            pod_name: &self.pod_name,
            time: transition.time,
            action: "Leading",
            reason: "LeaderElected",
            note: &note,
            warning: false,
        };
        self.with_timeout(event.create(&self.client)).await
    }

    fn with_timeout<T>(
        &self,
        request: impl Future<Output = kube::Result<T>>,
    ) -> impl Future<Output = kube::Result<T>> {
        let timeout = self
            .clock
            .sleep_until(self.clock.boottime() + REQUEST_TIMEOUT);
        // Boxed, because a request is large.
        Box::pin(async {
            tokio::select! {
                result = request => result,
                () = timeout => Err(kube::Error::Service(format!("no answer within {REQUEST_TIMEOUT:?}").into())),
            }
        })
    }
}

/// A change of the leadership that the Lease names.
struct Transition {
    /// When this replica began to publish it.
    time: jiff::Timestamp,
    /// Previous value of `holderIdentity`, the name of a pod. `None` if there was no Lease.
    former_holder: Option<String>,
}

#[cfg(test)]
#[path = "leader_labeler_test.rs"]
mod tests;

//! Reads the coordinators' StatefulSet and its pods, and makes the changes that a recovery depends on.
//!
//! Settings that may change while pods run, such as the number of replicas, are read from the StatefulSet itself. If
//! they were in the pod template, each change would restart every pod, and delete its data if that is in an `emptyDir`.

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, Patch, Preconditions};
use kube::{Api, Client, ResourceExt};
use neap_api::annotations::{FIRST_MEMBER, RECOVER, RECOVER_CLAIM};
use neap_units::clock::Clock;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::{COORDINATOR_LEASE, NewEvent, Regarding, coordinator_pods, patch_params};

/// Annotation of the StatefulSet that names the replica to recover from after a majority was lost.
pub const RECOVER_ANNOTATION: &str = RECOVER.key;
/// Label of a pod without which there would be no majority. The chart's admission policy reads it.
const QUORUM_LABEL: &str = "neap.dev/quorum";
/// Default timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay between attempts to read the bootstrap pods.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The coordinator that has requested a recovery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Claimant {
    /// The survivor itself.
    Survivor,
    /// The pod with this UID, which has fenced the other members.
    Fencer(String),
}

impl Claimant {
    /// Stands for the survivor in the annotation, in place of a UID.
    const SURVIVOR: &str = "survivor";

    fn parse(text: &str) -> Self {
        match text {
            Self::SURVIVOR => Self::Survivor,
            uid => Self::Fencer(uid.to_owned()),
        }
    }

    fn as_str(&self) -> &str {
        match self {
            Self::Survivor => Self::SURVIVOR,
            Self::Fencer(uid) => uid,
        }
    }
}

/// The observed state of the StatefulSet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatefulSetState {
    /// Name.
    pub name: String,
    /// Ordinals of the desired replicas.
    pub ordinals: Range<i32>,
    /// Whether the StatefulSet has a deletion timestamp.
    pub is_terminating: bool,
    /// Value of the annotation [`RECOVER_ANNOTATION`].
    pub recover: Option<String>,
    /// Who set that value. `None` for a person, or for a release up to cd06e420.
    pub claimant: Option<Claimant>,
    /// Whether the disks outlast their pods.
    pub is_persistent: bool,
    /// Resource version.
    pub resource_version: String,
}

impl StatefulSetState {
    /// Returns whether a pod belongs to this StatefulSet although its ordinal is not desired.
    pub fn is_surplus(&self, pod_name: &str) -> bool {
        ordinal_of(&self.name, pod_name).is_some_and(|ordinal| !self.ordinals.contains(&ordinal))
    }
}

/// A coordinator's pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CoordinatorPod {
    /// Name.
    pub name: String,
    /// UID.
    pub uid: String,
    /// Whether it was deleted by force, but has a finalizer.
    pub is_held: bool,
    /// Whether its phase is Pending.
    pub is_pending: bool,
    /// Whether it has the label of [`StatefulSetClient::label_as_needed`].
    pub is_needed: bool,
    /// Id of the first member of a cluster that has run in it, `CLUSTER/ID`. `None` if it has not joined one yet.
    pub first_member: Option<String>,
    /// Whether the pod has a deletion timestamp.
    pub is_terminating: bool,
}

/// Returns the ordinal of a pod, or `None` if the pod does not belong to the StatefulSet.
fn ordinal_of(stateful_set: &str, pod_name: &str) -> Option<i32> {
    let ordinal = pod_name.strip_prefix(stateful_set)?.strip_prefix('-')?;
    ordinal.parse().ok()
}

/// The coordinator pods that may already have formed a Raft cluster when this replica starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootstrapPods {
    /// Ordinals of the desired replicas.
    pub ordinals: Range<i32>,
    /// Names of existing pods whose ordinals are not desired.
    pub surplus: Vec<String>,
    /// Whether the Lease has a holder, or could not be read. A leader's process can outlast its pod.
    pub may_have_leader: bool,
}

/// Why the StatefulSet or its pods could not be read.
#[derive(Debug, thiserror::Error)]
pub enum StatefulSetError {
    /// The StatefulSet does not exist.
    #[error("the StatefulSet does not exist")]
    NotFound,
    /// The API server did not respond in time.
    #[error("the API server did not respond within {0:?}")]
    Timeout(Duration),
    /// The API server refused the request or is unreachable.
    #[error(transparent)]
    Api(#[from] kube::Error),
}

impl StatefulSetError {
    /// Whether RBAC or admission has refused the request, which therefore had no effect.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Api(kube::Error::Api(status)) if matches!(status.code, 400 | 403 | 422))
    }

    /// Whether the API server does not accept this pod's token.
    pub fn is_unauthorized(&self) -> bool {
        matches!(self, Self::Api(kube::Error::Api(status)) if status.code == 401)
    }
}

/// Reads and changes the StatefulSet and its pods.
#[derive(Clone)]
pub struct StatefulSetClient {
    stateful_sets: Api<StatefulSet>,
    pods: Api<Pod>,
    leases: Api<Lease>,
    client: Client,
    namespace: String,
    /// UID of the StatefulSet, once it has been read.
    uid: Arc<OnceLock<Option<String>>>,
    /// The pods when this process started, with its own among them.
    first_pods: Arc<OnceLock<Vec<CoordinatorPod>>>,
    name: String,
    clock: Arc<dyn Clock>,
    request_timeout: Duration,
}

impl StatefulSetClient {
    /// Creates a reader of the StatefulSet `namespace/name`.
    pub fn new(client: Client, clock: Arc<dyn Clock>, namespace: &str, name: &str) -> Self {
        Self {
            stateful_sets: Api::namespaced(client.clone(), namespace),
            pods: Api::namespaced(client.clone(), namespace),
            leases: Api::namespaced(client.clone(), namespace),
            client,
            namespace: namespace.to_owned(),
            uid: Arc::default(),
            first_pods: Arc::default(),
            name: name.to_owned(),
            clock,
            request_timeout: REQUEST_TIMEOUT,
        }
    }

    /// Gives each request this time instead of 3 s.
    #[must_use]
    pub fn with_request_timeout(self, request_timeout: Duration) -> Self {
        Self {
            request_timeout,
            ..self
        }
    }

    /// Reads the StatefulSet with one request.
    ///
    /// # Errors
    /// [`StatefulSetError`].
    pub async fn read(&self) -> Result<StatefulSetState, StatefulSetError> {
        let stateful_set = self.stateful_sets.get_opt(&self.name);
        let stateful_set = self.with_timeout(stateful_set).await?;
        let stateful_set = stateful_set.ok_or(StatefulSetError::NotFound)?;
        self.uid.get_or_init(|| stateful_set.uid());
        state_of(&stateful_set).ok_or(StatefulSetError::NotFound)
    }

    /// Reads the coordinators' pods with one request.
    ///
    /// # Errors
    /// [`StatefulSetError`].
    pub async fn read_pods(&self) -> Result<Vec<CoordinatorPod>, StatefulSetError> {
        let params = coordinator_pods();
        let pods = self.with_timeout(self.pods.list(&params)).await?;
        // A copy for debugging may have the same labels.
        let own = pods
            .iter()
            .filter(|pod| ordinal_of(&self.name, &pod.name_any()).is_some());
        let described = own.map(|pod| CoordinatorPod {
            name: pod.name_any(),
            uid: pod.uid().unwrap_or_default(),
            is_pending: pod
                .status
                .as_ref()
                .and_then(|status| status.phase.as_deref())
                == Some("Pending"),
            is_held: pod.metadata.deletion_grace_period_seconds == Some(0)
                && !pod.finalizers().is_empty(),
            is_needed: pod.labels().contains_key(QUORUM_LABEL),
            first_member: pod.annotations().get(FIRST_MEMBER.key).cloned(),
            is_terminating: pod.metadata.deletion_timestamp.is_some(),
        });
        let described: Vec<CoordinatorPod> = described.collect();
        self.first_pods.get_or_init(|| described.clone());
        Ok(described)
    }

    /// Records in an annotation of the pod `pod_name` that the member `member` runs in it, unless the annotation names an
    /// earlier one.
    ///
    /// # Errors
    /// [`StatefulSetError`].
    pub async fn annotate_pod(&self, pod_name: &str, member: &str) -> Result<(), StatefulSetError> {
        let pods = self.read_pods().await?;
        let pod = pods.iter().find(|pod| pod.name == pod_name);
        if pod.is_some_and(|pod| pod.first_member.is_some()) {
            return Ok(());
        }
        self.patch_pod(pod_name, json!({"annotations": {FIRST_MEMBER.key: member}}))
            .await
    }

    /// Sets or removes the label that keeps a rolling update from deleting the pod.
    ///
    /// # Errors
    /// [`StatefulSetError`].
    pub async fn label_as_needed(
        &self,
        pod_name: &str,
        is_needed: bool,
    ) -> Result<(), StatefulSetError> {
        let value = is_needed.then_some("needed");
        self.patch_pod(pod_name, json!({"labels": {QUORUM_LABEL: value}}))
            .await
    }

    async fn patch_pod(&self, pod_name: &str, mut metadata: Value) -> Result<(), StatefulSetError> {
        // The process of a deleted pod must not change its successor. A patch with another UID is refused.
        let mut first_pods = self.first_pods.get().into_iter().flatten();
        if let Some(own) = first_pods.find(|pod| pod.name == pod_name) {
            metadata["uid"] = json!(own.uid);
        }
        let patch = Patch::Merge(json!({"metadata": metadata}));
        let params = patch_params();
        let patched = self.pods.patch_metadata(pod_name, &params, &patch);
        self.with_timeout(patched).await.map(|_| ())
    }

    /// Deletes exactly this pod, without waiting for its node.
    ///
    /// # Errors
    /// [`StatefulSetError`], also if the pod is gone already.
    pub async fn force_delete(&self, pod: &CoordinatorPod) -> Result<(), StatefulSetError> {
        let same_pod = Preconditions {
            uid: Some(pod.uid.clone()),
            resource_version: None,
        };
        let params = DeleteParams::default()
            .grace_period(0)
            .preconditions(same_pod);
        self.with_timeout(self.pods.delete(&pod.name, &params))
            .await
            .map(|_| ())
    }

    /// Returns when a leader last renewed the coordinators' Lease, by its own clock.
    ///
    /// # Errors
    /// [`StatefulSetError`].
    pub async fn read_lease_renewal(&self) -> Result<Option<String>, StatefulSetError> {
        let renewal = self.read_lease().await?.renew_time;
        Ok(renewal.map(|time| time.0.to_string()))
    }

    /// Returns an empty spec if there is no Lease.
    async fn read_lease(&self) -> Result<LeaseSpec, StatefulSetError> {
        let lease = self
            .with_timeout(self.leases.get_opt(COORDINATOR_LEASE))
            .await?;
        Ok(lease.and_then(|lease| lease.spec).unwrap_or_default())
    }

    /// Removes the holder of the Lease, so that the next cluster need not wait for this one to stop writing.
    ///
    /// # Errors
    /// [`StatefulSetError`].
    pub async fn release_lease(&self) -> Result<(), StatefulSetError> {
        let patch = Patch::Merge(json!({"spec": {"holderIdentity": null}}));
        let params = patch_params();
        let patched = self.leases.patch(COORDINATOR_LEASE, &params, &patch);
        self.with_timeout(patched).await.map(|_| ())
    }

    /// Logs a step of a recovery by the pod `pod_name`, and records it as an Event of the StatefulSet if it can.
    pub async fn report_recovery(&self, pod_name: &str, reason: &str, note: &str) {
        tracing::warn!(reason, "{note}");
        let event = NewEvent {
            regarding: Regarding {
                api_version: "apps/v1",
                kind: "StatefulSet",
                namespace: &self.namespace,
                name: &self.name,
                uid: self.uid.get().and_then(Option::as_deref),
            },
            pod_name,
            time: self.clock.wall(),
            action: "Recovering",
            reason,
            note,
            warning: true,
        };
        if let Err(error) = self.with_timeout(event.create(&self.client)).await {
            tracing::warn!(%error, reason, "cannot record an Event");
        }
    }

    /// Sets the annotation [`RECOVER_ANNOTATION`] to `value`, unless the StatefulSet has changed since `state` was read.
    /// Returns the new state.
    ///
    /// # Errors
    /// [`StatefulSetError`]. After a timeout the annotation may have been set.
    pub async fn request_recovery(
        &self,
        state: &StatefulSetState,
        value: &str,
        claimant: &Claimant,
    ) -> Result<StatefulSetState, StatefulSetError> {
        let claimant = claimant.as_str();
        let patch = Patch::Merge(json!({"metadata": {
            "resourceVersion": state.resource_version,
            "annotations": {RECOVER_ANNOTATION: value, RECOVER_CLAIM.key: format!("{value} {claimant}")},
        }}));
        let params = patch_params();
        // Annotations can be changed through the status as well. With that permission a coordinator cannot change the
        // pod template, and so cannot start pods with more permissions than its own.
        let patched = self.stateful_sets.patch_status(&self.name, &params, &patch);
        let patched = self.with_timeout(patched).await?;
        state_of(&patched).ok_or(StatefulSetError::NotFound)
    }

    /// Reads the bootstrap pods and retries until it succeeds. Returns `None` if `shutdown` is cancelled first.
    pub async fn wait_for_bootstrap_pods(
        &self,
        shutdown: &CancellationToken,
    ) -> Option<BootstrapPods> {
        let reading = async {
            let mut last_error = String::new();
            loop {
                let error = match self.read_bootstrap_pods().await {
                    Ok(pods) => return pods,
                    Err(error) => error.to_string(),
                };
                if error != last_error {
                    tracing::warn!(stateful_set = self.name, %error, retry_in = ?RETRY_DELAY, "cannot read the StatefulSet and its pods");
                    last_error = error;
                }
                self.clock
                    .sleep_until(self.clock.boottime() + RETRY_DELAY)
                    .await;
            }
        };
        shutdown.run_until_cancelled(reading).await
    }

    async fn read_bootstrap_pods(&self) -> Result<BootstrapPods, StatefulSetError> {
        let state = self.read().await?;
        let names = self.read_pods().await?.into_iter().map(|pod| pod.name);
        let lease = self.read_lease().await;
        Ok(BootstrapPods {
            may_have_leader: !lease.is_ok_and(|lease| lease.holder_identity.is_none()),
            surplus: names.filter(|name| state.is_surplus(name)).collect(),
            ordinals: state.ordinals,
        })
    }

    async fn with_timeout<T>(
        &self,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, StatefulSetError> {
        let timeout = self
            .clock
            .sleep_until(self.clock.boottime() + self.request_timeout);
        tokio::select! {
            result = request => Ok(result?),
            () = timeout => Err(StatefulSetError::Timeout(self.request_timeout)),
        }
    }
}

/// Returns the observed state, or `None` if the object has no spec or no version, which the API server never returns.
fn state_of(stateful_set: &StatefulSet) -> Option<StatefulSetState> {
    let spec = stateful_set.spec.as_ref()?;
    let start = spec.ordinals.as_ref().and_then(|ordinals| ordinals.start);
    let start = start.unwrap_or(0);
    let recover = stateful_set.annotations().get(RECOVER_ANNOTATION);
    let claim = stateful_set.annotations().get(RECOVER_CLAIM.key);
    let claimant = claim.and_then(|claim| claim.strip_prefix(recover?.as_str())?.strip_prefix(' '));
    Some(StatefulSetState {
        name: stateful_set.name_any(),
        ordinals: start..start.saturating_add(spec.replicas.unwrap_or(1)),
        is_terminating: stateful_set.metadata.deletion_timestamp.is_some(),
        recover: recover.cloned(),
        claimant: claimant.map(Claimant::parse),
        is_persistent: spec
            .volume_claim_templates
            .as_ref()
            .is_some_and(|claims| !claims.is_empty()),
        resource_version: stateful_set.resource_version()?,
    })
}

#[cfg(test)]
mod tests {
    use neap_fakes::{ApiServer, STATEFUL_SET_PATH, stateful_set};
    use neap_units::clock::{BootTime, ManualClock, SystemClock};
    use serde_json::json;

    use super::*;

    const PODS_PATH: &str = "/api/v1/namespaces/neap/pods";

    fn reader(clock: Arc<dyn Clock>) -> (ApiServer, StatefulSetClient) {
        let (server, client) = ApiServer::new();
        let reader = StatefulSetClient::new(client, clock, "neap", "neap-coordinator");
        (server, reader)
    }

    #[tokio::test]
    async fn the_state_has_the_desired_ordinals_and_the_annotation_of_the_stateful_set() {
        let (server, reader) = reader(Arc::new(SystemClock));
        for (spec, ordinals) in [
            (json!({"replicas": 3}), 0..3),
            (json!({"replicas": 0}), 0..0),
            (json!({}), 0..1),
            (json!({"replicas": 3, "ordinals": {"start": 2}}), 2..5),
        ] {
            server.get(STATEFUL_SET_PATH, stateful_set(spec.clone()));
            let expected = StatefulSetState {
                name: "neap-coordinator".to_owned(),
                ordinals,
                is_terminating: false,
                recover: None,
                claimant: None,
                is_persistent: false,
                resource_version: "7".to_owned(),
            };
            assert_eq!(reader.read().await.unwrap(), expected, "{spec}");
        }
        let mut terminating = stateful_set(json!({"replicas": 3, "template": {
            "metadata": {"annotations": {RECOVER_ANNOTATION: "of the pods, not of the StatefulSet"}},
        }}));
        terminating["metadata"]["deletionTimestamp"] = json!("2026-01-02T03:04:05Z");
        server.get(STATEFUL_SET_PATH, terminating.clone());
        let state = reader.read().await.unwrap();
        assert_eq!((state.is_terminating, state.recover), (true, None));
        terminating["metadata"]["annotations"] = json!({RECOVER_ANNOTATION: "a.1@neap-coordinator-1", RECOVER_CLAIM.key: "a.1@neap-coordinator-0 uid"});
        server.get(STATEFUL_SET_PATH, terminating);
        let state = reader.read().await.unwrap();
        assert_eq!(state.recover.as_deref(), Some("a.1@neap-coordinator-1"));
        assert_eq!(state.claimant, None, "a person has replaced the request");
    }

    #[tokio::test]
    async fn a_recovery_is_requested_only_if_the_stateful_set_has_not_changed() {
        let (server, client) = reader(Arc::new(SystemClock));
        server.get(STATEFUL_SET_PATH, stateful_set(json!({"replicas": 3})));
        let state = client.read().await.unwrap();
        let status_path = format!("{STATEFUL_SET_PATH}/status");
        server.handle(http::Method::PATCH, &status_path, |request| {
            // The API server merges the patch.
            let mut patched = stateful_set(json!({"replicas": 3}));
            patched["metadata"]["annotations"] = request.body["metadata"]["annotations"].clone();
            (200, Vec::new(), patched)
        });
        let request = "a.1@neap-coordinator-1";
        let claimant = Claimant::Fencer("uid".into());
        let patched = client
            .request_recovery(&state, request, &claimant)
            .await
            .unwrap();
        assert_eq!(patched.recover.as_deref(), Some(request));
        assert_eq!(patched.claimant, Some(claimant));
        let expected = json!({"metadata": {
            "resourceVersion": "7",
            "annotations": {RECOVER_ANNOTATION: request, RECOVER_CLAIM.key: format!("{request} uid")},
        }});
        assert_eq!(server.last(&status_path).body, expected);

        server.fail(&status_path, 409);
        let conflict = client
            .request_recovery(&state, request, &Claimant::Survivor)
            .await;
        assert!(
            matches!(conflict, Err(StatefulSetError::Api(_))),
            "{conflict:?}"
        );
    }

    #[tokio::test]
    async fn a_new_pod_has_never_had_a_member() {
        let (server, client) = reader(Arc::new(SystemClock));
        let pod_path = format!("{PODS_PATH}/neap-coordinator-0");
        let pod = json!({"metadata": {"name": "neap-coordinator-0"}});
        server.get(PODS_PATH, json!({"metadata": {}, "items": [pod]}));
        server.handle(http::Method::PATCH, &pod_path, move |_| {
            (200, Vec::new(), pod.clone())
        });
        client
            .annotate_pod("neap-coordinator-0", "a.1/5")
            .await
            .unwrap();
        let mut annotated = server.last(&pod_path).body;
        assert_eq!(
            annotated["metadata"]["annotations"][FIRST_MEMBER.key],
            "a.1/5"
        );

        annotated["metadata"]["name"] = json!("neap-coordinator-0");
        let terminating = json!({"metadata": {
            "name": "neap-coordinator-1", "deletionTimestamp": "2026-01-02T03:04:05Z",
        }});
        server.get(
            PODS_PATH,
            json!({"metadata": {}, "items": [annotated, terminating, {"metadata": {"name": "copy"}}]}),
        );
        let pod = |name: &str, first_member: Option<&str>, is_terminating| CoordinatorPod {
            name: name.to_owned(),
            first_member: first_member.map(str::to_owned),
            is_terminating,
            ..CoordinatorPod::default()
        };
        let expected = [
            pod("neap-coordinator-0", Some("a.1/5"), false),
            pod("neap-coordinator-1", None, true),
        ];
        assert_eq!(client.read_pods().await.unwrap(), expected);

        // Its disk was lost while the pod continued to run.
        let patches = server.count(&pod_path);
        let annotated = client.annotate_pod("neap-coordinator-0", "a.1/9").await;
        annotated.unwrap();
        assert_eq!(server.count(&pod_path), patches, "the first member is kept");
    }

    #[tokio::test]
    async fn a_process_patches_only_the_pod_in_which_it_started() {
        let (server, client) = reader(Arc::new(SystemClock));
        let name = "neap-coordinator-0";
        for uid in ["own", "successor"] {
            let pod = json!({"metadata": {"name": name, "uid": uid}});
            server.get(PODS_PATH, json!({"metadata": {}, "items": [pod]}));
            client.read_pods().await.unwrap();
        }
        let path = format!("{PODS_PATH}/{name}");
        server.fail(&path, 422);
        assert!(client.label_as_needed(name, true).await.is_err());
        assert_eq!(server.last(&path).body["metadata"]["uid"], "own");
    }

    #[tokio::test]
    async fn a_leader_may_exist_unless_the_lease_is_missing_or_released() {
        let (server, client) = reader(Arc::new(SystemClock));
        server.get(STATEFUL_SET_PATH, stateful_set(json!({"replicas": 1})));
        server.get(PODS_PATH, json!({"metadata": {}, "items": []}));
        let may_have_leader = async || client.read_bootstrap_pods().await.unwrap().may_have_leader;
        assert!(!may_have_leader().await, "a first install");

        let path = "/apis/coordination.k8s.io/v1/namespaces/neap/leases/neap-coordinator";
        server.fail(path, 503);
        assert!(may_have_leader().await);
        server.get(
            path,
            json!({"metadata": {}, "spec": {"holderIdentity": "c-0"}}),
        );
        assert!(may_have_leader().await);

        server.handle(http::Method::PATCH, path, |_| {
            (200, Vec::new(), json!({"metadata": {}}))
        });
        client.release_lease().await.unwrap();
        let released = server.last(path).body;
        assert_eq!(released, json!({"spec": {"holderIdentity": null}}));
        server.get(path, json!({"metadata": {}, "spec": {}}));
        assert!(!may_have_leader().await);
    }

    #[test]
    fn pods_of_other_stateful_sets_have_no_ordinal() {
        let ordinal_of = |pod_name| ordinal_of("neap-coordinator", pod_name);
        assert_eq!(ordinal_of("neap-coordinator-12"), Some(12));
        for name in ["neap-coordinator", "neap-coordinator-x", "other-1", ""] {
            assert_eq!(ordinal_of(name), None, "{name}");
        }
    }

    #[tokio::test]
    async fn reading_the_bootstrap_pods_is_retried_until_it_succeeds_or_shutdown() {
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let (server, reader) = reader(Arc::new(clock.clone()));
        assert!(matches!(
            reader.read().await,
            Err(StatefulSetError::NotFound)
        ));
        let shutdown = CancellationToken::new();
        let waiting = {
            let (reader, shutdown) = (reader.clone(), shutdown.clone());
            tokio::spawn(async move { reader.wait_for_bootstrap_pods(&shutdown).await })
        };
        server.asked(STATEFUL_SET_PATH, 2).await;
        let pod = |name: &str| json!({"metadata": {"name": name}});
        let pods = ["neap-coordinator-4", "neap-coordinator-5", "other-9"].map(pod);
        server.get(PODS_PATH, json!({"metadata": {}, "items": pods}));
        server.get(STATEFUL_SET_PATH, stateful_set(json!({"replicas": 5})));
        while !waiting.is_finished() {
            clock.advance(RETRY_DELAY);
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        let expected = BootstrapPods {
            ordinals: 0..5,
            may_have_leader: false,
            surplus: vec!["neap-coordinator-5".to_owned()],
        };
        assert_eq!(waiting.await.unwrap(), Some(expected));

        server.fail(STATEFUL_SET_PATH, 403);
        shutdown.cancel();
        assert_eq!(reader.wait_for_bootstrap_pods(&shutdown).await, None);
    }
}

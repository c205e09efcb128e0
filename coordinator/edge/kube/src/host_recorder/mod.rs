//! Records the hosts that triggers use with ClusterTriggerAuthentications: once for the cluster, and again for each
//! namespace that KEDA leaves.
//!
//! The record is one ConfigMap in Neap's namespace, which no tenant can write and no GitOps tool tracks. Each write
//! requires the version that it is based on, so a leader that comes late adds nothing.

mod survey;

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Resource, ResourceExt};
use neap_api::ClusterTriggerAuthentication;
use neap_cluster::shared_hosts::{HostFinder, HostRecord, Namespaces, RecordState};
use neap_cluster::{ApiError, ClusterCache, EventRecord, EventSeverity};
use neap_control::{ApiClient, Control, Controller, Next, Queue, object_path};
use neap_kube_access::Scope;
use neap_limits::Backoff;
use neap_units::ObjectKey;
use serde_json::json;

use self::survey::Survey;

/// Time between two looks at the cache.
const INTERVAL: Duration = Duration::from_secs(1);
/// For so many looks in a row, KEDA must seem to serve further namespaces, or it must be unknown whether it runs. Both
/// also happen for a moment when a watch starts or fails.
const SETTLED: u32 = 60;

/// Keeps the [`HostRecord`].
pub struct HostRecorder {
    /// Writes with the lease.
    pub api: ApiClient,
    /// Sends Events.
    pub control: Control,
    /// The ScaledObjects, the authentications and the record.
    pub cache: Arc<ClusterCache>,
    /// Finds the hosts of a trigger.
    pub finder: Arc<dyn HostFinder>,
    /// The watched namespaces.
    pub scope: Scope,
    /// The namespace of the ConfigMap.
    pub own_namespace: String,
}

/// What one leader keeps between its looks.
#[derive(Default)]
pub struct Progress {
    /// Number of looks in a row with a doubtful view of KEDA.
    doubts: u32,
    /// It outlasts failed requests, so that a slow API server gives tenants no time to add triggers.
    survey: Option<Survey>,
}

impl Controller for HostRecorder {
    const NAME: &'static str = "recorded_hosts";
    const FAILURE: &'static str =
        "cannot record the hosts of shared credentials, which are not limited until then; retrying";
    const BACKOFF: Backoff = Backoff::new(INTERVAL, Duration::from_secs(5));

    type Key = ObjectKey;
    type Memory = Progress;

    async fn watch(&self, queue: &Queue<ObjectKey>) {
        self.cache.wait_until_synced().await;
        queue.wake(&ObjectKey::new(
            &*self.own_namespace,
            HostRecord::CONFIG_MAP,
        ));
        std::future::pending().await
    }

    async fn reconcile(&self, key: &ObjectKey, progress: &mut Progress) -> Result<Next, ApiError> {
        let known = self.cache.host_record();
        let keda = self.settled_keda(known.record().map(Arc::as_ref), &mut progress.doubts);
        match &known {
            RecordState::Stored(record) if self.awaited(Some(record), &keda) == record.awaited => {
                progress.survey = None;
            }
            _ => Box::pin(self.update(key, &keda, &mut progress.survey)).await?,
        }
        Ok(Next::After(INTERVAL))
    }
}

impl HostRecorder {
    /// Returns the namespaces that KEDA serves. A Lease in a tenant's namespace does not count.
    fn settled_keda(&self, record: Option<&HostRecord>, doubts: &mut u32) -> Namespaces {
        let seen = self.cache.namespaces_of_keda();
        let Some(HostRecord { awaited, .. }) = record else {
            return seen.unwrap_or_default();
        };
        let is_doubtful = seen
            .as_ref()
            .is_none_or(|seen| !seen.without(awaited).is_empty());
        *doubts = if is_doubtful {
            doubts.saturating_add(1)
        } else {
            0
        };
        if is_doubtful && *doubts < SETTLED {
            return awaited.clone();
        }
        seen.unwrap_or_default()
    }

    /// Returns the namespaces that have to wait: those of KEDA, and those that it has left but Neap does not watch yet.
    fn awaited(&self, record: Option<&HostRecord>, keda: &Namespaces) -> Namespaces {
        let watched = match &self.scope {
            Scope::Cluster => Namespaces::ALL,
            Scope::Namespaces(names) => Namespaces::watched(names.iter().map(AsRef::as_ref)),
        };
        record.map_or(keda.clone(), |record| {
            record.awaited.without(&watched).with(keda)
        })
    }

    async fn update(
        &self,
        key: &ObjectKey,
        keda: &Namespaces,
        survey: &mut Option<Survey>,
    ) -> Result<(), ApiError> {
        let path = object_path::<ConfigMap>(key);
        let stored = self.api.get(&path).await?;
        match &stored {
            Some(stored) => {
                let data = serde_json::from_value(stored["data"].clone()).unwrap_or_default();
                let state = RecordState::Stored(HostRecord::from_data(data).into());
                if self.cache.host_record() != state {
                    // `keda` was judged against an older record.
                    self.cache.set_host_record(state);
                    return Ok(());
                }
            }
            None => self.cache.mark_host_record_missing(),
        }
        let former = self.cache.host_record().record().cloned();
        let awaited = self.awaited(former.as_deref(), keda);
        let due = former
            .as_ref()
            .map_or(Namespaces::ALL, |former| former.awaited.without(&awaited));
        let started = match survey.take().filter(|survey| survey.namespaces == due) {
            Some(survey) => survey,
            None => Survey::start(self, due).await?,
        };
        let found = survey.insert(started).finish(self).await?;

        let mut record = former.as_deref().cloned().unwrap_or_default();
        record.awaited = awaited;
        for (authentication, hosts) in found {
            record.add(authentication, hosts);
        }
        let data = record.to_data();
        if let Some(stored) = stored {
            let version = &stored["metadata"]["resourceVersion"];
            let patch = json!({"metadata": {"resourceVersion": version}, "data": data});
            self.api.patch(&path, patch).await?;
        } else {
            let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": HostRecord::CONFIG_MAP}, "data": data});
            let collection = ConfigMap::url_path(&(), Some(&self.own_namespace));
            self.api.create(&collection, object).await?;
        }
        *survey = None;
        for (name, hosts) in &record.hosts {
            if former.as_ref().and_then(|former| former.hosts.get(name)) != Some(hosts) {
                self.show(name, hosts);
            }
        }
        self.cache
            .set_host_record(RecordState::Stored(record.into()));
        Ok(())
    }

    fn show(&self, name: &str, hosts: &str) {
        tracing::warn!(
            authentication = name,
            hosts,
            "recorded the hosts in use; they get the shared credentials until the annotation neap.dev/allowed-hosts is set"
        );
        let Some(Ok(object)) = self.cache.cluster_trigger_authentication(name) else {
            return;
        };
        let event = EventRecord {
            regarding: ObjectKey::new("", name),
            uid: object.uid().unwrap_or_default(),
            severity: EventSeverity::Normal,
            reason: "HostsRecorded".to_owned(),
            note: format!(
                "These hosts are in use, and get the credentials until the annotation neap.dev/allowed-hosts is set: {hosts:.800}"
            ),
        };
        self.control.record_event(event.about(
            &ClusterTriggerAuthentication::api_version(&()),
            &ClusterTriggerAuthentication::kind(&()),
        ));
    }
}

#[cfg(test)]
#[path = "host_recorder_test.rs"]
mod tests;

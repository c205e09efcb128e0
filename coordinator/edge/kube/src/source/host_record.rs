//! Reads the ConfigMap with the recorded hosts of shared credentials.

use std::collections::HashSet;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use neap_cluster::ClusterCache;
use neap_cluster::shared_hosts::{HostRecord, RecordState};
use neap_kube_access::{WatchError, WatchHandler};
use neap_units::clock::BootTime;

use super::sync_progress::SyncProgress;

/// Handles the watch of the ConfigMap.
pub(super) struct HostRecordHandler {
    pub(super) cache: Arc<ClusterCache>,
    pub(super) progress: SyncProgress,
}

impl WatchHandler for HostRecordHandler {
    type Object = ConfigMap;
    type Key = ();

    fn apply(&mut self, config_map: ConfigMap) -> Option<()> {
        let record = HostRecord::from_data(config_map.data.unwrap_or_default());
        self.cache
            .set_host_record(RecordState::Stored(record.into()));
        Some(())
    }

    fn remove(&mut self, _: ConfigMap) {
        self.cache.mark_host_record_missing();
    }

    fn list_completed(&mut self, listed: &HashSet<()>) {
        if listed.is_empty() {
            self.cache.mark_host_record_missing();
        }
        self.progress.list_completed();
    }

    fn succeeded(&mut self) {
        self.progress.succeeded();
    }

    fn failed(&mut self, since: BootTime, error: &WatchError) {
        self.progress.failed(since, error);
    }
}

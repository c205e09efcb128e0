//! Reads the ConfigMap that pauses scaling.

use std::collections::HashSet;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use neap_cluster::{ClusterCache, ScalingPauses};
use neap_kube_access::{WatchError, WatchHandler};
use neap_units::clock::BootTime;

use super::sync_progress::SyncProgress;

/// Handles the watch of the ConfigMap. Without the ConfigMap, nothing is paused.
pub(super) struct PausesHandler {
    pub(super) cache: Arc<ClusterCache>,
    pub(super) progress: SyncProgress,
}

impl WatchHandler for PausesHandler {
    type Object = ConfigMap;
    type Key = ();

    fn apply(&mut self, config_map: ConfigMap) -> Option<()> {
        let data = config_map.data.unwrap_or_default();
        self.cache.set_pauses(ScalingPauses::new(data));
        Some(())
    }

    fn remove(&mut self, _: ConfigMap) {
        self.cache.set_pauses(ScalingPauses::default());
    }

    fn list_completed(&mut self, listed: &HashSet<()>) {
        if listed.is_empty() {
            self.cache.set_pauses(ScalingPauses::default());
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

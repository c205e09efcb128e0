//! What all reconciliations share.

use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{ClusterCache, EventRecord, EventSeverity};
use neap_control::{ApiClient, Control};
use neap_kube_access::Discovery;
use neap_recommender::Recommender;
use neap_size::rule;
use neap_units::clock::Clock;

use crate::vpa::{API_VERSION, KIND, Vpa};
use crate::{ResizerMetrics, Watches};

/// What VerticalPodAutoscalers need from the rest of the coordinator.
pub struct ResizerContext {
    /// The API server.
    pub api: ApiClient,
    /// Finds the scale subresource of custom kinds.
    pub discovery: Discovery,
    /// Pods and their horizontal autoscalers.
    pub cache: Arc<ClusterCache>,
    /// The objects that are not in the cache.
    pub watches: Arc<Watches>,
    /// Histories, current usage and most settings.
    pub recommender: Arc<Recommender>,
    /// The time after a surge until pods are resized.
    pub settle: Duration,
    /// The tolerance of Neap's horizontal scaling, for objects that set none.
    pub tolerance: f64,
    /// Has the lease, and takes the Events.
    pub control: Control,
    /// Metrics.
    pub metrics: Arc<ResizerMetrics>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl ResizerContext {
    /// Recommendations change no more often than this.
    pub(crate) fn interval(&self) -> Duration {
        self.recommender.settings().interval
    }

    pub(crate) fn rule_settings(&self) -> rule::Settings {
        rule::Settings {
            settle: self.settle,
            min_history: self.recommender.settings().min_history,
        }
    }

    /// Returns why `neap pause` has stopped scaling in a namespace.
    pub(crate) fn pause_in(&self, namespace: &str) -> Option<Arc<str>> {
        self.cache.pauses().borrow().of(namespace).cloned()
    }

    /// Returns why the objects of a namespace are left to the real VPA.
    pub(crate) fn real_vpa_in(&self, namespace: &Arc<str>) -> Option<String> {
        self.watches
            .real_vpa
            .lock()
            .objection(namespace, self.clock.boottime())
    }

    /// Checked before each write, because the one before may have taken seconds.
    pub(crate) fn may_write(&self, vpa: &Vpa) -> bool {
        let current = self.watches.objects.lock().get(&vpa.key);
        current.is_some_and(|current| current.has_spec_of(vpa))
            && self.real_vpa_in(&vpa.key.namespace).is_none()
            && self.control.lease.is_held()
    }

    pub(crate) fn record_event(
        &self,
        vpa: &Vpa,
        severity: EventSeverity,
        reason: &str,
        note: String,
    ) {
        let event = EventRecord {
            regarding: vpa.key.clone(),
            uid: vpa.uid.clone(),
            severity,
            reason: reason.to_owned(),
            note,
        };
        if self.may_write(vpa) {
            self.control.record_event(event.about(API_VERSION, KIND));
        }
    }
}

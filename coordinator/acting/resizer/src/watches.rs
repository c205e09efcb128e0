//! The watches that only VerticalPodAutoscalers need. None of them counts for readiness.

use std::time::Duration;

use futures::future::join_all;
use kube_core::{ApiResource, GroupVersionKind};
use neap_cluster::MAX_WATCH_AGE;
use neap_kube_access::{DynamicWatch, ObjectWatcher, Observed, Scope};
use neap_tasks::isolate;
use neap_units::clock::Clock;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::ResizerMetrics;
use crate::limit_ranges::LimitRanges;
use crate::objects::Objects;
use crate::real_vpa::{LEASES, RealVpa, Sign};
use crate::vpa::{KIND, Recommender, Vpa};

/// A silent watch must be noticed before a Lease seems to have expired.
const MAX_LEASE_WATCH_AGE: Duration = Duration::from_secs(45);

/// VerticalPodAutoscalers, LimitRanges, and the signs of the real VPA.
#[derive(Debug, Default)]
pub struct Watches {
    pub(crate) objects: Mutex<Objects>,
    pub(crate) objects_changed: Notify,
    pub(crate) limit_ranges: Mutex<LimitRanges>,
    pub(crate) real_vpa: Mutex<RealVpa>,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    Vpas,
    Checkpoints,
    LimitRanges,
    Lease(&'static str),
    Webhooks,
    Definition,
}

impl Kind {
    fn watches(self, scope: &Scope) -> Vec<(Self, DynamicWatch)> {
        let cluster = &Scope::Cluster;
        let (group, kind, scope) = match self {
            Self::Vpas => ("autoscaling.k8s.io", KIND, scope),
            Self::Checkpoints => (
                "autoscaling.k8s.io",
                "VerticalPodAutoscalerCheckpoint",
                scope,
            ),
            Self::LimitRanges => ("", "LimitRange", scope),
            Self::Lease(_) => ("coordination.k8s.io", "Lease", cluster),
            Self::Webhooks => (
                "admissionregistration.k8s.io",
                "MutatingWebhookConfiguration",
                cluster,
            ),
            Self::Definition => ("apiextensions.k8s.io", "CustomResourceDefinition", cluster),
        };
        let (name, max_age) = match self {
            Self::Lease(name) => (Some(name), MAX_LEASE_WATCH_AGE),
            Self::Definition => (
                Some("verticalpodautoscalers.autoscaling.k8s.io"),
                MAX_WATCH_AGE,
            ),
            _ => (None, MAX_WATCH_AGE),
        };
        let watch = |namespace| {
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind));
            (
                self,
                DynamicWatch {
                    resource,
                    namespace,
                    name,
                    max_age,
                },
            )
        };
        scope.namespaces().into_iter().map(watch).collect()
    }
}

impl Watches {
    /// Keeps the objects current until `watcher` is stopped.
    pub async fn run(&self, watcher: &ObjectWatcher, metrics: &ResizerMetrics) {
        self.objects.lock().memory = watcher.cache.memory().clone();
        let kinds = [
            Kind::Vpas,
            Kind::Checkpoints,
            Kind::LimitRanges,
            Kind::Webhooks,
            Kind::Definition,
        ];
        let kinds = kinds.into_iter().chain(LEASES.map(Kind::Lease));
        let watches: Vec<_> = kinds
            .flat_map(|kind| kind.watches(&watcher.scope))
            .collect();
        let mut running = Vec::new();
        for (kind, watch) in &watches {
            let observe = move |observed: Observed<'_>| {
                let observing = || self.observe(*kind, watch, &observed, &*watcher.clock, metrics);
                if let Err(panic) = isolate("resizer", observing) {
                    tracing::error!(?kind, %panic, "cannot read an object");
                }
            };
            observe(Observed::Failed("they are not listed yet".to_owned()));
            running.push(async move { watcher.watch_dynamic(watch, &observe).await });
        }
        join_all(running).await;
    }

    fn observe(
        &self,
        kind: Kind,
        watch: &DynamicWatch,
        observed: &Observed<'_>,
        clock: &dyn Clock,
        metrics: &ResizerMetrics,
    ) {
        // Held throughout, so that a foreign status is never visible without its sign.
        let mut real_vpa = self.real_vpa.lock();
        match kind {
            Kind::LimitRanges => return self.limit_ranges.lock().observe(watch, observed),
            Kind::Vpas => {
                if self.observe_vpa(observed, metrics) != Some(Recommender::Other) {
                    real_vpa.observe_sign(Sign::Status, observed, clock);
                }
            }
            Kind::Checkpoints => real_vpa.observe_sign(Sign::Checkpoint, observed, clock),
            Kind::Lease(_) => real_vpa.observe_sign(Sign::Lease, observed, clock),
            Kind::Webhooks => real_vpa.observe_webhooks(observed),
            Kind::Definition => real_vpa.observe_definition(observed),
        }
        real_vpa.observe_watch(watch, observed, clock.boottime());
    }

    /// Returns the recommender of an applied object.
    fn observe_vpa(
        &self,
        observed: &Observed<'_>,
        metrics: &ResizerMetrics,
    ) -> Option<Recommender> {
        let mut objects = self.objects.lock();
        self.objects_changed.notify_one();
        match observed {
            Observed::Applied(key, object) => {
                let vpa = Vpa::new(key.clone(), object);
                let recommender = vpa.recommender;
                if !objects.apply(vpa) {
                    metrics.count_dropped();
                }
                return Some(recommender);
            }
            Observed::Deleted(key) => objects.remove(key),
            Observed::Listed(is_kept) => {
                for key in objects.keys().iter().filter(|key| !is_kept(key)) {
                    objects.remove(key);
                }
            }
            Observed::Working | Observed::NotServed | Observed::Failed(_) => {}
        }
        None
    }
}

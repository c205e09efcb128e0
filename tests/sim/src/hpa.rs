//! A plain HPA that Neap adopts and hands back, with fakes of the HPA controller and of a metrics adapter.

use std::time::Duration;

use futures::future::BoxFuture;
use neap_cluster::{MetricItem, MetricQuery, PodUsage, Selector, UsageError, UsageReader};
use neap_units::MilliValue;
use serde_json::json;

use crate::etcd::Etcd;
use crate::load::{HPA_TARGET, MESSAGES_PER_REPLICA, NAMESPACE, TARGETS};
use crate::ports::Client;
use crate::sim::Sim;
use crate::time::ms;
use crate::watches::WatchEvent;

pub(crate) const RESOURCE: &str = "horizontalpodautoscalers";
/// Interval between the syncs of the controller.
pub(crate) const SYNC_PERIOD: Duration = ms(15_000);

/// Returns the HPA as it is stored in `etcd`.
pub(crate) fn event(etcd: &Etcd) -> WatchEvent {
    let target = &TARGETS[HPA_TARGET];
    let metric = json!({"type": "External", "external": {
        "metric": {"name": "messages"},
        "target": {"type": "AverageValue", "averageValue": MESSAGES_PER_REPLICA.to_string()},
    }});
    let mut hpa = json!({
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": target.metadata(),
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": target.name},
            "minReplicas": target.min,
            "maxReplicas": target.max,
            "metrics": [metric],
            "behavior": target.behavior(),
        },
    });
    if etcd.adopted {
        hpa["metadata"]["annotations"] = json!({"neap.dev/adopt": "scaleUp=Max,scaleDown=Max"});
        for direction in ["scaleUp", "scaleDown"] {
            hpa["spec"]["behavior"][direction]["selectPolicy"] = json!("Disabled");
        }
    }
    let paused = Some((HPA_TARGET, !etcd.adopted));
    WatchEvent::new(RESOURCE, "MODIFIED", etcd.version, hpa, paused)
}

impl Sim {
    /// Edits the HPA like `neap adopt`, or reverts that.
    pub(crate) fn set_adopted(&mut self, adopted: bool) {
        if std::mem::replace(&mut self.api.etcd.adopted, adopted) == adopted {
            return;
        }
        let owner = if adopted { "Neap" } else { "its controller" };
        self.trace
            .log(format_args!("user gives the HPA to {owner}"));
        self.checks.first_adoption.get_or_insert(self.now);
        self.api.next_version();
        self.publish(event(&self.api.etcd));
        self.sync_hpa();
    }

    /// Plays the controller, without its windows and policies.
    pub(crate) fn sync_hpa(&mut self) {
        let desired = self.load.desired(HPA_TARGET);
        if !self.api.etcd.adopted && desired != self.api.replicas(HPA_TARGET) {
            self.trace
                .log(format_args!("the HPA controller scales to {desired}"));
            self.set_replicas(HPA_TARGET, desired);
        }
    }
}

/// The adapter is reached through the API server, and shares its faults.
impl UsageReader for Client {
    fn pod_usage<'a>(
        &'a self,
        _: &'a str,
        _: &'a Selector,
    ) -> BoxFuture<'a, Result<Vec<PodUsage>, UsageError>> {
        Box::pin(async { Err(UsageError::NotServed) })
    }

    fn metric<'a>(
        &'a self,
        namespace: &'a str,
        _: &'a Selector,
        _: &'a MetricQuery,
    ) -> BoxFuture<'a, Result<Vec<MetricItem>, String>> {
        assert_eq!(namespace, NAMESPACE);
        Box::pin(async move {
            let read = |sim: &mut Sim| Ok(sim.load.desired(HPA_TARGET) * MESSAGES_PER_REPLICA);
            let messages = self.call_until(self.default_deadline(), read).await;
            let messages = messages.map_err(|error| error.to_string())?;
            Ok(vec![MetricItem {
                object: "".into(),
                value: MilliValue::from_units(messages.into()),
            }])
        })
    }
}

//! What several rules conclude from a workload's objects.

use neap_size::Resource;
use serde_json::Value;

use crate::history::{Autoscaler, History, Workload};
use crate::objects::amount;

impl Workload {
    /// Whether a route could wake it. That would replace its autoscaler, which therefore must not read an event source.
    pub(crate) fn may_get_route(&self) -> bool {
        let is_replaceable = |of: &Autoscaler| {
            let mut metrics = of
                .hpa
                .iter()
                .flat_map(|hpa| hpa.spec.metrics.iter().flatten());
            of.scaled_object.is_none()
                && of.object.owner.is_none()
                && metrics.all(|metric| metric.type_.ends_with("Resource"))
        };
        self.public_service.is_some()
            && !self.must_stay_awake
            && self.autoscaler.as_ref().is_none_or(is_replaceable)
    }

    /// Returns the workload with the requests that its pods had last. A VPA or a LimitRange changes pods, not templates.
    pub(crate) fn with_requests_of_pods(&self, history: &History) -> Self {
        let mut real = self.clone();
        let last = history
            .pods
            .iter()
            .find_map(|pods| pods.iter().rposition(|pods| *pods > Some(0.0)));
        for container in &mut real.containers {
            for resource in Resource::ALL {
                let recorded = history
                    .containers
                    .get(&container.name)
                    .and_then(|of| of.requests[resource].as_ref().ok()?[last?]);
                let Some(request) =
                    recorded.or_else(|| recommended(self.vpa.as_ref()?, &container.name, resource))
                else {
                    continue;
                };
                let written = container.requests[resource].unwrap_or(0.0);
                if (request - written).abs() > written / 100.0 {
                    container.requests[resource] = Some(request);
                    real.resized = Some("the pods have other requests than their template, as under a VPA or a LimitRange".to_owned());
                }
            }
        }
        if self.vpa.is_some() {
            real.resized = Some("a VerticalPodAutoscaler sets the requests of the pods".to_owned());
        }
        real
    }
}

fn recommended(vpa: &Value, container: &str, resource: Resource) -> Option<f64> {
    let mut all = vpa["status"]["recommendation"]["containerRecommendations"]
        .as_array()?
        .iter();
    amount(&all.find(|of| of["containerName"] == container)?["target"][resource.name()])
}

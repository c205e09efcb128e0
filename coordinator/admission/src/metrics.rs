//! Counts the reviews of ScaledObjects, under KEDA's names.

use std::collections::BTreeMap;
use std::fmt;

use neap_api::validate::Refusal;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;

/// Maximum number of series of each metric. Anyone can send a review, with any namespace. Further ones are not counted.
const MAX_SERIES: usize = 5_000;

type Labels = Vec<(&'static str, String)>;

/// The counters.
#[derive(Debug, Default)]
pub struct AdmissionMetrics {
    validations: Mutex<BTreeMap<Labels, u64>>,
    errors: Mutex<BTreeMap<Labels, u64>>,
}

impl AdmissionMetrics {
    pub(crate) fn record(&self, namespace: &str, is_update: bool, refusal: Option<&Refusal>) {
        let action = if is_update { "update" } else { "create" };
        let mut labels = vec![
            ("namespace", namespace.to_owned()),
            ("action", action.to_owned()),
        ];
        count(&mut self.validations.lock(), labels.clone());
        if let Some(refusal) = refusal {
            labels.push(("reason", refusal.reason.to_string()));
            count(&mut self.errors.lock(), labels);
        }
    }
}

fn count(series: &mut BTreeMap<Labels, u64>, labels: Labels) {
    if series.len() < MAX_SERIES || series.contains_key(&labels) {
        *series.entry(labels).or_default() += 1;
    }
}

impl Collector for AdmissionMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for (name, help, series) in [
            (
                "keda_webhook_scaled_object_validations",
                "Number of ScaledObjects that the webhook has reviewed",
                &self.validations,
            ),
            (
                "keda_webhook_scaled_object_validation_errors",
                "Number of ScaledObjects that the webhook has refused, by reason",
                &self.errors,
            ),
        ] {
            let mut encoder = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            for (labels, count) in series.lock().iter() {
                ConstCounter::new(*count).encode(encoder.encode_family(labels)?)?;
            }
        }
        Ok(())
    }
}

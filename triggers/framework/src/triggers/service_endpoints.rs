//! `aggregateFromKubeServiceEndpoints` of the `metrics-api` trigger: one value from the values of all pods of a Service.

use futures::{StreamExt, stream};
use neap_api::validate::is_object_name;
use neap_connect::{FieldError, PollError};
use neap_units::{ObjectKey, split_service_host};
use reqwest::Url;

use crate::context::TriggerContext;
use crate::measured::Measured;

/// Maximum number of requests that one poll has in flight, as in KEDA.
const MAX_REQUESTS: usize = 5;

pub(super) struct ServiceEndpoints {
    context: TriggerContext,
    service: ObjectKey,
    /// Whether the host of the URL leads to this Service. Any tenant could create one for `NAME.example.com`.
    pub(super) is_named_by_url: bool,
    /// Gets at least one value.
    aggregate: fn(&[f64]) -> f64,
}

impl ServiceEndpoints {
    pub(super) fn new(
        context: &TriggerContext,
        url: &Url,
        aggregation_type: &str,
    ) -> Result<Self, FieldError> {
        let domain = url.domain().filter(|domain| is_object_name(domain));
        let mut labels = domain.unwrap_or_default().split('.');
        let (Some(name), Some(namespace)) = (labels.next(), labels.next()) else {
            let allowed = "to query the endpoints of a Service, its host must be NAME.NAMESPACE";
            return Err(FieldError::redacted("url", allowed));
        };
        Ok(Self {
            context: context.clone(),
            service: ObjectKey::new(namespace, name),
            is_named_by_url: domain.and_then(split_service_host).is_some(),
            aggregate: match aggregation_type {
                "sum" => |values| values.iter().sum(),
                "max" => |values| values.iter().copied().fold(f64::MIN, f64::max),
                "min" => |values| values.iter().copied().fold(f64::MAX, f64::min),
                _ => |values| values.iter().sum::<f64>() / values.len() as f64,
            },
        })
    }

    /// Reads `url` at each endpoint. If only some fail, the result of the others is incomplete.
    pub(super) async fn read<F>(
        &self,
        url: &Url,
        read_one: impl Fn(Url) -> F,
    ) -> Result<Measured, PollError>
    where
        F: Future<Output = Result<f64, PollError>>,
    {
        let addresses = self.context.objects()?.endpoints(&self.service).await?;
        let endpoints = addresses.len();
        let urls = addresses.into_iter().filter_map(|address| {
            let mut url = url.clone();
            url.set_ip_host(address).is_ok().then_some(url)
        });
        let mut results = stream::iter(urls)
            .map(read_one)
            .buffer_unordered(MAX_REQUESTS);
        let mut values = Vec::new();
        let mut last_error = PollError::Unreachable {
            source_name: "the Service",
            reason: format!("{} has no ready endpoints", self.service),
        };
        while let Some(result) = results.next().await {
            match result {
                Ok(value) => values.push(value),
                Err(error) => last_error = error,
            }
        }
        if values.is_empty() {
            return Err(last_error);
        }
        Ok(Measured::value((self.aggregate)(&values)).incomplete_if(
            values.len() < endpoints,
            "some endpoints of the Service have failed",
        ))
    }
}

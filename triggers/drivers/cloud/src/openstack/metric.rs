//! The `openstack-metric` trigger: the latest measure of a metric in Gnocchi.

use std::time::Duration;

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TimeRange, TriggerBuilder};
use neap_triggers::metadata::Field;

use super::LOGIN_FIELDS;

pub(crate) const NAME: &str = "openstack-metric";

const FIELDS: &[Field] = &[
    Field::text("metricsURL").required(),
    Field::text("metricID").required(),
    Field::text("aggregationMethod").required(),
    Field::integer("granularity").required(),
    Field::float("threshold"),
    Field::float("activationThreshold"),
    Field::integer("timeout").or_default("30"),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, LOGIN_FIELDS]);
    trigger.require_either("userID", "appCredentialSecret");
    if trigger.has("userID") {
        trigger.require(&["password"], "userID requires it");
    }
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("metricID"))),
        target: "threshold",
        activation: Some("activationThreshold"),
    };
    trigger.polled(metric, |settings| {
        let seconds = settings.count("granularity");
        let url = format!(
            "{}/{}/measures?granularity={seconds}&aggregation={}",
            settings.base_url("metricsURL"),
            escape(settings.text("metricID")),
            escape(settings.text("aggregationMethod"))
        );
        Ok(Measures {
            http: super::client(NAME, config, settings)?,
            url,
            granularity: Duration::from_secs(seconds),
        })
    })
}

struct Measures {
    http: Http,
    url: String,
    granularity: Duration,
}

impl Query for Measures {
    async fn read(&self, now: Timestamp) -> Result<Measured, PollError> {
        let start = TimeRange::ending(now, self.granularity).start;
        let response = self
            .http
            .fetch(&format!("{}&start={start}", self.url))
            .await?;
        let measures: Vec<(String, f64, f64)> = response.json()?;
        Ok(match measures.last() {
            Some((_time, _granularity, value)) => Measured::value(*value),
            None => Measured::empty(),
        })
    }
}

//! The `solarwinds` trigger: an aggregate of a metric in SolarWinds Observability.

use std::time::Duration;

use jiff::Timestamp;
use neap_connect::encoding::{escape, form};
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TimeRange, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use serde_json::Value;

pub(crate) const NAME: &str = "solarwinds";

const FIELDS: &[Field] = &[
    Field::text("apiToken").from(&[Origin::Auth]),
    Field::text("host").required(),
    Field::float("targetValue").required(),
    Field::float("activationValue"),
    Field::text("metricName").required(),
    Field::text("aggregation")
        .one_of(&["COUNT", "MIN", "MAX", "AVG", "SUM", "LAST"])
        .required(),
    Field::integer("intervalS").required(),
    Field::text("filter"),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    trigger.check_url("host");
    let metric = Metric {
        name: config.metric_name(NAME),
        target: "targetValue",
        activation: Some("activationValue"),
    };
    trigger.polled(metric, |settings| {
        let mut query = vec![
            ("seriesType", "SCALAR"),
            ("aggregateBy", settings.text("aggregation")),
            ("filter", settings.text("filter")),
        ];
        query.retain(|(_, value)| !value.is_empty());
        Ok(Measurements {
            http: config
                .http_for_slow_queries(NAME, &settings.tls_options())?
                .with_token("Bearer", "apiToken", settings.text("apiToken"))?,
            url: format!(
                "{}/v1/metrics/{}/measurements?{}",
                settings.base_url("host"),
                escape(settings.text("metricName")),
                form(&query)
            ),
            window: Duration::from_secs(settings.count("intervalS")),
        })
    })
}

struct Measurements {
    http: Http,
    url: String,
    window: Duration,
}

impl Query for Measurements {
    async fn read(&self, now: Timestamp) -> Result<Measured, PollError> {
        let TimeRange { start, end } = TimeRange::ending(now, self.window);
        let response = self
            .http
            .fetch(&format!("{}&startTime={start}&endTime={end}", self.url))
            .await?;
        let groups: Vec<Value> = response.json_at("/groupings")?;
        groups
            .iter()
            .find_map(|group| group["measurements"][0]["value"].as_f64())
            .map(Measured::value)
            .ok_or_else(|| response.invalid("it has no measurement"))
    }
}

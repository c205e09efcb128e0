//! The `graphite` trigger: the latest value of a series.

use jiff::Timestamp;
use neap_connect::encoding::form;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use serde::Deserialize;

pub(crate) const NAME: &str = "graphite";

const FIELDS: &[Field] = &[
    Field::text("serverAddress").required(),
    Field::text("query").required(),
    Field::float("threshold").or_default("100"),
    Field::float("activationThreshold"),
    Field::text("queryTime").required(),
    Field::text("authMode").one_of(&["basic"]),
    Field::text("username").from(&[Origin::Auth]),
    Field::text("password").from(&[Origin::Auth]),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    if trigger.has("authMode") {
        trigger.require(&["username"], "the authMode basic requires it");
    }
    let metric = Metric {
        name: config.metric_name(NAME),
        target: "threshold",
        activation: Some("activationThreshold"),
    };
    trigger.polled(metric, |settings| {
        let query = form(&[
            ("format", "json"),
            ("from", settings.text("queryTime")),
            ("target", settings.text("query")),
        ]);
        Ok(Graphite {
            http: config
                .http(NAME, &settings.tls_options())?
                .with_password(settings.text("username"), settings.text("password"))?,
            url: format!("{}/render?{query}", settings.base_url("serverAddress")),
        })
    })
}

struct Graphite {
    http: Http,
    url: String,
}

#[derive(Deserialize)]
struct Series {
    datapoints: Vec<(Option<f64>, f64)>,
}

impl Query for Graphite {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let response = self.http.fetch(&self.url).await?;
        match &response.json::<Vec<Series>>()?[..] {
            [_, _, ..] => Err(response.invalid("it has several series; the query must return one")),
            [series] if !series.datapoints.is_empty() => {
                let latest = series
                    .datapoints
                    .iter()
                    .rev()
                    .find_map(|(value, _time)| *value);
                latest
                    .map(Measured::value)
                    .ok_or_else(|| response.invalid("all its points are null; raise queryTime"))
            }
            _ => Ok(Measured::empty()),
        }
    }
}

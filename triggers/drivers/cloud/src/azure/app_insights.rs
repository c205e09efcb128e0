//! The `azure-app-insights` trigger: a metric of Application Insights.

use jiff::Timestamp;
use neap_connect::encoding::{escape, escape_path, form};
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, unescape};
use serde_json::Value;

use super::Endpoint;
use super::application::{ACTIVE_DIRECTORY_CLIENT, authority};
use super::service::Service;
use super::time_span::time_span;

pub(crate) const NAME: &str = "azure-app-insights";

const FIELDS: &[Field] = &[
    Field::float("targetValue"),
    Field::float("activationTargetValue"),
    Field::text("metricId").required(),
    Field::text("metricAggregationTimespan").required(),
    Field::text("metricAggregationType").required(),
    Field::text("metricFilter"),
    Field::boolean("ignoreNullValues"),
    Field::text("cloud"),
    Field::text("appInsightsResourceURL"),
    Field::text("applicationInsightsId")
        .from(&[Origin::Metadata, Origin::Auth, Origin::Env])
        .required(),
    Field::text("tenantId")
        .from(&[Origin::Metadata, Origin::Auth, Origin::Env])
        .required(),
    Field::text("activeDirectoryClientId").from(&[Origin::Metadata, Origin::Auth, Origin::Env]),
    Field::text("activeDirectoryClientPassword").from(&[Origin::Auth, Origin::Env]),
];

const SERVICE: Service = Service {
    name: NAME,
    hosts: [
        "api.applicationinsights.io",
        "api.applicationinsights.us",
        "api.applicationinsights.azure.cn",
    ],
    private_field: "appInsightsResourceURL",
    login: ACTIVE_DIRECTORY_CLIENT,
};

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    SERVICE.check(&mut trigger, config);
    trigger.check_result(&authority(config));
    trigger.require_target("targetValue");
    let window = time_span(&mut trigger, "metricAggregationTimespan", "hh:mm");
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("metricId"))),
        target: "targetValue",
        activation: Some("activationTargetValue"),
    };
    trigger.polled(metric, |settings| {
        let Endpoint { http, url } = SERVICE.endpoint(config, settings)?;
        let window = window?.to_string();
        // As in KEDA, it may be escaped already.
        let filter = unescape(settings.text("metricFilter"), true).ok_or_else(|| {
            settings.invalid("metricFilter", "a percent sign must be written as %25")
        })?;
        let mut query = vec![
            ("aggregation", settings.text("metricAggregationType")),
            ("timespan", &window),
            ("filter", &filter),
        ];
        query.retain(|(_, value)| !value.is_empty());
        let url = format!(
            "{url}/v1/apps/{}/metrics/{}?{}",
            escape(settings.text("applicationInsightsId")),
            escape_path("metricId", settings.text("metricId"))?,
            form(&query)
        );
        Ok(Aggregate {
            http,
            url,
            metric: settings.text("metricId").to_owned(),
            aggregation: settings.text("metricAggregationType").to_owned(),
            if_null: settings.boolean("ignoreNullValues").then_some(0.0),
        })
    })
}

struct Aggregate {
    http: Http,
    url: String,
    metric: String,
    aggregation: String,
    if_null: Option<f64>,
}

impl Query for Aggregate {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let response = self.http.fetch(&self.url).await?;
        let metrics: Value = response.json_at("/value")?;
        match metrics[&self.metric].get(&self.aggregation) {
            Some(Value::Null) => {
                Measured::empty_as(NAME, self.if_null, "ignoreNullValues is false")
            }
            value => value
                .and_then(Value::as_f64)
                .map(Measured::value)
                .ok_or_else(|| {
                    response.invalid("it has no number for metricId and metricAggregationType")
                }),
        }
    }
}

//! The `azure-monitor` trigger: the latest value of a resource's metric.

use std::time::Duration;

use jiff::Timestamp;
use neap_connect::encoding::{escape, escape_path, form};
use neap_connect::json::elements;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TimeRange, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use serde_json::Value;

use super::Endpoint;
use super::application::ACTIVE_DIRECTORY_CLIENT;
use super::service::Service;
use super::time_span::time_span;

pub(crate) const NAME: &str = "azure-monitor";

const FIELDS: &[Field] = &[
    Field::float("targetValue").required(),
    Field::float("activationTargetValue"),
    Field::text("resourceURI").required(),
    Field::text("tenantId").required(),
    Field::text("subscriptionId").required(),
    Field::text("resourceGroupName").required(),
    Field::text("metricName").required(),
    Field::text("metricNamespace"),
    Field::text("metricFilter"),
    Field::text("metricAggregationInterval"),
    Field::text("metricAggregationType")
        .required()
        .one_of(&["Average", "Count", "Maximum", "Minimum", "None", "Total"]),
    Field::text("activeDirectoryClientId").from(&[Origin::Metadata, Origin::Env, Origin::Auth]),
    Field::text("activeDirectoryClientPassword")
        .from(&[Origin::Metadata, Origin::Env, Origin::Auth])
        .secret(),
    Field::text("cloud"),
    Field::text("azureResourceManagerEndpoint"),
];

const SERVICE: Service = Service {
    name: NAME,
    hosts: [
        "management.azure.com",
        "management.usgovcloudapi.net",
        "management.chinacloudapi.cn",
    ],
    private_field: "azureResourceManagerEndpoint",
    login: ACTIVE_DIRECTORY_CLIENT,
};

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    SERVICE.check(&mut trigger, config);
    trigger.require_target("targetValue");
    trigger.check(
        "resourceURI",
        trigger.text("resourceURI").split('/').count() == 3,
        "it must be PROVIDER/TYPE/NAME",
    );
    let window = time_span(&mut trigger, "metricAggregationInterval", "hh:mm:ss");
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("metricName"))),
        target: "targetValue",
        activation: Some("activationTargetValue"),
    };
    trigger.polled(metric, |settings| {
        let Endpoint { http, url } = SERVICE.endpoint(config, settings)?;
        let resource = format!(
            "subscriptions/{}/resourceGroups/{}/providers/{}",
            escape(settings.text("subscriptionId")),
            escape(settings.text("resourceGroupName")),
            escape_path("resourceURI", settings.text("resourceURI"))?
        );
        let aggregation = settings.text("metricAggregationType");
        let mut query = vec![
            ("api-version", "2024-02-01"),
            ("metricnames", settings.text("metricName")),
            ("metricnamespace", settings.text("metricNamespace")),
            ("aggregation", aggregation),
            ("$filter", settings.text("metricFilter")),
        ];
        query.retain(|(_, value)| !value.is_empty());
        Ok(Series {
            http,
            url: format!(
                "{url}/{resource}/providers/Microsoft.Insights/metrics?{}",
                form(&query)
            ),
            window: window?.unsigned_abs(),
            aggregation: aggregation.to_lowercase(),
        })
    })
}

struct Series {
    http: Http,
    url: String,
    window: Duration,
    aggregation: String,
}

impl Query for Series {
    async fn read(&self, now: Timestamp) -> Result<Measured, PollError> {
        let TimeRange { start, end } = TimeRange::ending(now, self.window);
        let response = self
            .http
            .fetch(&format!("{}&timespan={start}/{end}", self.url))
            .await?;
        let metric: Value = response.json_at("/value/0")?;
        // The error of a metric comes with status 200.
        let has_failed = metric["errorCode"]
            .as_str()
            .is_some_and(|code| code != "Success");
        let points = elements(&metric["timeseries"][0]["data"]);
        // The current minute often has no value yet.
        let latest = points
            .iter()
            .rev()
            .find_map(|point| point[&self.aggregation].as_f64());
        let failure = "the metric has an errorCode";
        match latest {
            Some(value) => Ok(Measured::value(value).incomplete_if(has_failed, failure)),
            None if has_failed => Err(PollError::refused(NAME, failure)),
            None => Err(response.invalid("it has no value of the metricAggregationType")),
        }
    }
}

//! The `azure-data-explorer` trigger: the result of a query of a database.

use jiff::Timestamp;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use reqwest::Url;
use reqwest::header::HeaderValue;
use serde_json::{Value, json};

use super::application::{CLIENT, authority};
use super::kusto::single_value;

pub(crate) const NAME: &str = "azure-data-explorer";

const FIELDS: &[Field] = &[
    Field::text("databaseName").required(),
    Field::text("endpoint").required(),
    Field::text("query").required(),
    Field::float("threshold").required(),
    Field::float("activationThreshold"),
    Field::text("tenantId").from(&[Origin::Metadata, Origin::Auth, Origin::Env]),
    Field::text("clientId").from(&[Origin::Metadata, Origin::Auth, Origin::Env]),
    Field::text("clientSecret").from(&[Origin::Auth]),
];

const HOSTS: &str = "*.kusto.windows.net, *.kusto.usgovcloudapi.net, *.kusto.chinacloudapi.cn";

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    CLIENT.check(&mut trigger, config);
    trigger.check_result(&authority(config));
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("databaseName"))),
        target: "threshold",
        activation: Some("activationThreshold"),
    };
    trigger.polled(metric, |settings| {
        // A path could lead to the API that changes data.
        let cluster = Url::parse(settings.text("endpoint"))
            .map_err(|_| settings.invalid("endpoint", "it must be the URL of a cluster"))?
            .origin()
            .ascii_serialization();
        let tokens = CLIENT.tokens(config, settings, &cluster, HOSTS)?;
        Ok(Database {
            http: config
                .http(NAME, &settings.tls_options())?
                .with_header("x-ms-readonly", HeaderValue::from_static("true"))
                .with_authorizer(tokens),
            url: format!("{cluster}/v2/rest/query"),
            body: json!({"db": settings.text("databaseName"), "csl": settings.text("query")}),
        })
    })
}

struct Database {
    http: Http,
    url: String,
    body: Value,
}

impl Query for Database {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let response = self.http.send_json(&self.url, &self.body).await?;
        let frames: Vec<Value> = response.json()?;
        let has_errors = frames.iter().any(|frame| frame["HasErrors"] == true);
        match frames
            .iter()
            .find(|frame| frame["TableKind"] == "PrimaryResult")
        {
            Some(table) if !has_errors => single_value(&response, &table["Rows"]),
            _ => Err(response.invalid("it has no complete table")),
        }
    }
}

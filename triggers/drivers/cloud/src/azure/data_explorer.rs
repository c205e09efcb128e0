//! The `azure-data-explorer` trigger: the result of a query of a database.

use jiff::Timestamp;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use reqwest::Url;
use reqwest::header::{ACCEPT, HeaderValue};
use serde_json::{Value, json};

use super::application::{CLIENT, authority};
use super::kusto::{MAX_QUERY_SECONDS, single_value};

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

/// Clusters, and the same engine in Synapse and Fabric.
const HOSTS: &str = "*.kusto.windows.net, *.kusto.usgovcloudapi.net, *.kusto.chinacloudapi.cn, \
    *.kusto.azuresynapse.net, *.kusto.azuresynapse.azure.cn, *.kusto.fabric.microsoft.com, *.kusto.data.microsoft.com";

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
                .http_for_slow_queries(NAME, &settings.tls_options())?
                .with_header(ACCEPT, HeaderValue::from_static("application/json"))
                .with_header("x-ms-readonly", HeaderValue::from_static("true"))
                .with_authorizer(tokens),
            url: format!("{cluster}/v2/rest/query"),
            body: json!({
                "db": settings.text("databaseName"),
                "csl": settings.text("query"),
                "properties": {"Options": {"servertimeout": format!("00:00:{MAX_QUERY_SECONDS}")}},
            }),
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
        let request = self.http.post(&self.url).json(&self.body);
        let response = self.http.send_repeatable(request, |_| false).await?;
        let frames: Vec<Value> = response.json()?;
        let has_errors = frames
            .iter()
            .any(|frame| frame["HasErrors"] == true || frame["Cancelled"] == true);
        match frames
            .iter()
            .find(|frame| frame["TableKind"] == "PrimaryResult")
        {
            Some(table) if !has_errors => single_value(&response, &table["Rows"]),
            _ => Err(response.invalid("it has no complete table")),
        }
    }
}

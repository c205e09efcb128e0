//! The `arangodb` trigger: the `value` of the only document that a query returns.

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::{Http, PollError, first_available};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{
    AUTH_FIELDS, BuildResult, HttpAuth, Measured, Metric, Query, TriggerBuilder,
};
use neap_triggers::metadata::{Field, Origin};
use serde_json::{Value, json};

pub(crate) const NAME: &str = "arangodb";

const FIELDS: &[Field] = &[
    Field::text("endpoints")
        .from(&[Origin::Auth, Origin::Metadata])
        .required(),
    Field::text("dbName")
        .from(&[Origin::Metadata, Origin::Auth])
        .required(),
    Field::text("collection").required(),
    Field::text("query").required(),
    Field::float("queryValue"),
    Field::float("activationQueryValue"),
    Field::boolean("unsafeSsl"),
    Field::integer("connectionLimit"),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, AUTH_FIELDS]);
    let auth = HttpAuth::check(&mut trigger);
    trigger.require_target("queryValue");
    let metric = Metric {
        name: config.metric_name(NAME),
        target: "queryValue",
        activation: Some("activationQueryValue"),
    };
    trigger.polled(metric, |settings| {
        let http = config.http_for_slow_queries(NAME, &settings.tls_options())?;
        Ok(Aql {
            http: auth.apply(http, config, settings)?,
            servers: settings
                .text("endpoints")
                .split(',')
                .map(|url| {
                    url.trim()
                        .trim_end_matches('/')
                        .replace("tcp://", "http://")
                        .replace("ssl://", "https://")
                })
                .collect(),
            database: escape(settings.text("dbName")),
            // A second document shows that there are too many.
            body: json!({"query": settings.text("query"), "batchSize": 2}),
        })
    })
}

struct Aql {
    http: Http,
    servers: Vec<String>,
    database: String,
    body: Value,
}

impl Aql {
    async fn read_at(&self, server: &str) -> Result<Measured, PollError> {
        let url = format!("{server}/_db/{}/_api/cursor", self.database);
        let response = self.http.send_json(&url, &self.body).await?;
        if response.json_at::<Vec<Value>>("/result")?.len() != 1 {
            return Err(response.invalid("the query must return one document"));
        }
        Measured::number_or_null_at(&response, "/result/0/value")
    }
}

impl Query for Aql {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        first_available(&self.servers, |server| self.read_at(server)).await
    }
}

//! The `couchdb` trigger: the number of documents that a query finds.

use std::collections::BTreeMap;

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use serde_json::{Value, json};

pub(crate) const NAME: &str = "couchdb";

const FIELDS: &[Field] = &[
    Field::text("connectionString")
        .from(&[Origin::Auth, Origin::Metadata, Origin::Env])
        .secret(),
    Field::text("host").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("port").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("username").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("password")
        .from(&[Origin::Auth, Origin::Metadata, Origin::Env])
        .secret(),
    Field::text("dbName").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("query"),
    Field::integer("queryValue"),
    Field::integer("activationQueryValue"),
];

/// KEDA's spelling.
const METRIC_PREFIX: &str = "coucdb";
/// The number of documents after which CouchDB ends a query without `limit`.
const DEFAULT_LIMIT: usize = 25;

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    for field in ["host", "port", "username", "password", "dbName"] {
        trigger.require_either(field, "connectionString");
    }
    trigger.require_target("queryValue");
    trigger.clear_unused_target("queryValue");
    let metric = Metric {
        name: config.metric_name(&format!("{METRIC_PREFIX}-{}", trigger.text("dbName"))),
        target: "queryValue",
        activation: Some("activationQueryValue"),
    };
    trigger.polled(metric, |settings| {
        let mut query: BTreeMap<String, Value> = serde_json::from_str(settings.text("query"))
            .map_err(|_| settings.invalid("query", "it must be JSON with a selector"))?;
        // KEDA drops skip and sort, so manifests may have them with any value.
        query.retain(|key, _| ["selector", "limit", "use_index"].contains(&key.as_str()));
        query.insert("fields".to_owned(), json!(["_id"]));
        let server = match settings.base_url("connectionString") {
            "" => format!("http://{}:{}", settings.text("host"), settings.text("port")),
            url => url.to_owned(),
        };
        let mut http = config.http_for_slow_queries(NAME, &settings.tls_options())?;
        // Otherwise the login is part of the URL.
        if settings.has("password") {
            http = http.with_password(
                settings.text_or("username", "admin"),
                settings.text("password"),
            )?;
        }
        Ok(Documents {
            http,
            url: format!("{server}/{}/_find", escape(settings.text("dbName"))),
            query: json!(query),
        })
    })
}

struct Documents {
    http: Http,
    url: String,
    query: Value,
}

impl Query for Documents {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let documents: Vec<Value> = self
            .http
            .send_json(&self.url, &self.query)
            .await?
            .json_at("/docs")?;
        let is_cut_off = documents.len() == DEFAULT_LIMIT && self.query["limit"].is_null();
        Ok(Measured::count(documents.len() as u64).incomplete_if(
            is_cut_off,
            "CouchDB returns only 25 documents unless the query has a limit",
        ))
    }
}

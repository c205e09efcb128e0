//! The `couchdb` trigger: the number of documents that a query finds.

use std::collections::BTreeMap;

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::shared_keys::{PASSWORD, USERNAME};
use serde_json::{Value, json};

pub(crate) const NAME: &str = "couchdb";

neap_triggers::fields! { FIELDS:
    CONNECTION_STRING = Text("connectionString").from(&[Auth, Metadata, Env]).secret(),
    HOST = Text("host").from(&[Auth, Metadata]),
    PORT = Text("port").from(&[Auth, Metadata]),
    USERNAME.from(&[Auth, Metadata]),
    PASSWORD.from(&[Auth, Metadata, Env]).secret(),
    DB_NAME = Text("dbName").from(&[Auth, Metadata]),
    QUERY = Text("query"),
    QUERY_VALUE = Integer("queryValue"),
    ACTIVATION_QUERY_VALUE = Integer("activationQueryValue"),
}

/// KEDA's spelling.
const METRIC_PREFIX: &str = "coucdb";
/// The number of documents after which CouchDB ends a query without `limit`.
const DEFAULT_LIMIT: usize = 25;

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    if trigger.has(CONNECTION_STRING) {
        let url = with_scheme(trigger.text(CONNECTION_STRING));
        trigger.expect_any_url(CONNECTION_STRING, vec![url]);
    } else {
        trigger.expect_hosts(HOST);
    }
    for field in [HOST, PORT, USERNAME, PASSWORD, DB_NAME] {
        trigger.require_either(field, CONNECTION_STRING);
    }
    trigger.require_target(QUERY_VALUE);
    trigger.clear_unused_target(QUERY_VALUE);
    let metric = Metric {
        name: config.metric_name(&format!("{METRIC_PREFIX}-{}", trigger.text(DB_NAME))),
        target: QUERY_VALUE,
        activation: Some(ACTIVATION_QUERY_VALUE),
    };
    trigger.polled(metric, |settings| {
        let mut query: BTreeMap<String, Value> = serde_json::from_str(settings.text(QUERY))
            .map_err(|_| settings.invalid(QUERY, "it must be JSON with a selector"))?;
        // KEDA drops skip and sort, so manifests may have them with any value.
        query.retain(|key, _| ["selector", "limit", "use_index"].contains(&key.as_str()));
        query.insert("fields".to_owned(), json!(["_id"]));
        let server = match settings.base_url(CONNECTION_STRING) {
            "" => format!("http://{}:{}", settings.text(HOST), settings.text(PORT)),
            address => with_scheme(address),
        };
        let mut http = config.http_for_slow_queries(NAME, &settings.tls_options())?;
        // Otherwise the login is part of the URL.
        if settings.has(PASSWORD) {
            http =
                http.with_password(settings.text_or(USERNAME, "admin"), settings.text(PASSWORD))?;
        }
        Ok(Documents {
            http,
            url: format!("{server}/{}/_find", escape(settings.text(DB_NAME))),
            query: json!(query),
        })
    })
}

/// As in KEDA, an address without a scheme means HTTP.
fn with_scheme(address: &str) -> String {
    if address.contains("://") {
        address.to_owned()
    } else {
        format!("http://{address}")
    }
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

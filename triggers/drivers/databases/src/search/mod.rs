//! What the triggers of Elasticsearch and OpenSearch have in common: a number in the result of a search.

pub(crate) mod elastic_forecast;
pub(crate) mod elasticsearch;
pub(crate) mod opensearch;

use std::collections::BTreeMap;

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::{FieldError, Http, PollError, first_available};
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder, json_value_at};
use neap_triggers::metadata::{Field, Origin, Settings, unescape};
use neap_triggers::{TriggerConfig, metadata};
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};

const AUTH_OR_METADATA: &[Origin] = &[Origin::Auth, Origin::Metadata];

const LOGIN_FIELDS: &[Field] = &[
    Field::text("username").from(AUTH_OR_METADATA),
    Field::text("password")
        .from(&[Origin::Auth, Origin::Env, Origin::Metadata])
        .secret(),
    Field::boolean("unsafeSsl"),
];

const SEARCH_FIELDS: &[Field] = &[
    Field::list("index")
        .from(AUTH_OR_METADATA)
        .separated_by(';')
        .required(),
    Field::text("searchTemplateName").from(AUTH_OR_METADATA),
    Field::list("parameters").separated_by(';'),
    Field::text("query").from(AUTH_OR_METADATA),
    Field::text("valueLocation")
        .from(AUTH_OR_METADATA)
        .required(),
    Field::float("targetValue")
        .from(AUTH_OR_METADATA)
        .required(),
    Field::float("activationTargetValue"),
    Field::boolean("ignoreNullValues"),
];

const PARTIAL: &str = "a shard has failed, or the search has timed out";

/// Whether a search has left out data. Its status is 200 as long as one shard answers.
fn is_partial(result: &Value) -> bool {
    let shards = |count: &str| result["_shards"][count].as_u64();
    result["timed_out"] == true
        || shards("failed") > Some(0)
        || shards("successful") < shards("total")
        || result["_clusters"]["skipped"].as_u64() > Some(0)
}

/// The URLs of nodes, and a client with the credentials for them.
struct Cluster {
    http: Http,
    nodes: Vec<String>,
}

fn polled(
    name: &'static str,
    config: &TriggerConfig,
    mut trigger: TriggerBuilder<'_>,
    cluster: impl FnOnce(&Settings) -> Result<Cluster, FieldError>,
) -> BuildResult {
    trigger.require_exactly_one("searchTemplateName", "query");
    let metric = Metric {
        name: config.metric_name(&format!(
            "{name}-{}",
            trigger.settings.text_or("searchTemplateName", "query")
        )),
        target: "targetValue",
        activation: Some("activationTargetValue"),
    };
    let is_secret = trigger.settings.is_secret("searchTemplateName");
    trigger.settings.set(
        "metricName",
        metadata::Value::Text(metric.name.clone()),
        is_secret,
    );
    trigger.polled(metric, |settings| {
        let (api, body) = match settings.text("query") {
            "" => ("_search/template", template(settings)?),
            query => ("_search", query.to_owned()),
        };
        // For KEDA, date math has to be escaped already.
        let indexes = settings.list("index").join(",");
        let indexes = unescape(&indexes, false).unwrap_or(indexes);
        Ok(Search {
            name,
            cluster: cluster(settings)?,
            path: format!("{}/{api}", escape(&indexes)),
            body,
            location: settings.text("valueLocation").to_owned(),
            if_null: settings.boolean("ignoreNullValues").then_some(0.0),
        })
    })
}

fn template(settings: &Settings) -> Result<String, FieldError> {
    let mut parameters = BTreeMap::new();
    for parameter in settings
        .list("parameters")
        .iter()
        .filter(|text| !text.is_empty())
    {
        let (key, value) = parameter
            .split_once(':')
            .ok_or_else(|| settings.invalid("parameters", "it must be key:value;key:value"))?;
        parameters.insert(key.trim(), value.trim());
    }
    Ok(json!({"id": settings.text("searchTemplateName"), "params": parameters}).to_string())
}

struct Search {
    name: &'static str,
    cluster: Cluster,
    path: String,
    body: String,
    location: String,
    if_null: Option<f64>,
}

impl Search {
    fn empty(&self) -> Result<Measured, PollError> {
        Measured::empty_as(self.name, self.if_null, "ignoreNullValues is false")
    }

    async fn read_at(&self, node: &str) -> Result<Measured, PollError> {
        let http = &self.cluster.http;
        let url = format!("{}/{}", node.trim_end_matches('/'), self.path);
        let response = http
            .send(
                http.post(url)
                    .header(CONTENT_TYPE, "application/json")
                    .body(self.body.clone()),
            )
            .await?;
        // An index is often created with its first document.
        if response.is_not_found("index_not_found_exception") && self.if_null.is_some() {
            return self.empty();
        }
        let value = json_value_at(response.success()?, &self.location)
            .map_err(|reason| response.invalid(reason))?;
        let result: Value = response.json()?;
        let measured = match value {
            Some(value) => Measured::value(value),
            None if result["hits"].is_object() => self.empty()?,
            None => return Err(response.invalid("it is not the result of a search")),
        };
        let is_cut_off =
            self.location == "hits.total.value" && result["hits"]["total"]["relation"] == "gte";
        Ok(measured
            .incomplete_if(is_partial(&result), PARTIAL)
            .incomplete_if(
                is_cut_off,
                "there are more hits than track_total_hits allows",
            ))
    }
}

impl Query for Search {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        first_available(&self.cluster.nodes, |node| self.read_at(node)).await
    }
}

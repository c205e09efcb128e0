//! The `datadog` trigger: a query of Datadog's API, or a DatadogMetric of its Cluster Agent.

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::{FieldError, Http, PollError, TlsOptions, secret_header};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, Value};
use neap_units::Quantity;
use reqwest::StatusCode;
use reqwest::header::AUTHORIZATION;
use serde::Deserialize;

pub(crate) const NAME: &str = "datadog";
const AUTH: &[Origin] = &[Origin::Auth];

const FIELDS: &[Field] = &[
    Field::float("targetValue")
        .or_named(&["queryValue"])
        .without_zero_value(),
    Field::float("metricUnavailableValue").without_zero_value(),
    Field::boolean("useClusterAgentProxy"),
    Field::duration("timeout"),
];

const API_FIELDS: &[Field] = &[
    Field::text("query"),
    Field::text("queryAggregator").one_of(&["average", "max"]),
    Field::float("activationQueryValue"),
    Field::at_least("age", 0).or_default("90"),
    Field::at_least("timeWindowOffset", 0),
    Field::at_least("lastAvailablePointOffset", 0),
    Field::text("apiKey").from(AUTH),
    Field::text("appKey").from(AUTH),
    Field::text("datadogSite")
        .from(AUTH)
        .or_default("datadoghq.com"),
];

const AGENT_FIELDS: &[Field] = &[
    Field::text("datadogMetricName"),
    Field::text("datadogMetricNamespace"),
    Field::float("activationTargetValue"),
    Field::text("datadogNamespace").from(AUTH),
    Field::text("datadogMetricsService").from(AUTH),
    Field::integer("datadogMetricsServicePort")
        .from(AUTH)
        .or_default("8443"),
    Field::boolean("unsafeSsl").from(AUTH),
    Field::text("authMode").from(AUTH).one_of(&["bearer"]),
    Field::text("token").from(AUTH),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, API_FIELDS, AGENT_FIELDS]);
    if trigger.settings.optional_float("targetValue").is_none() {
        trigger.settings.replace("targetValue", Value::Float(0.0));
        if !config.as_metric_source {
            trigger.require(&["targetValue"], "give it or queryValue as a number");
        }
    }
    if !trigger.has("timeout") {
        trigger
            .settings
            .replace("timeout", Value::Duration(config.http_timeout));
    }
    if trigger.has("authMode") {
        trigger.require(&["token"], "the authMode bearer requires it");
    }
    let scope = trigger.settings.text("query").split_once('{');
    let has_scope = scope.is_some_and(|(_, rest)| rest.contains('}'));
    trigger.check(
        "query",
        has_scope || !trigger.has("query"),
        "it must have a scope such as {*}",
    );
    check_type(&mut trigger, config);
    if trigger.has("useClusterAgentProxy") {
        AgentMetric::build(trigger, config)
    } else {
        ApiQuery::build(trigger, config)
    }
}

/// KEDA checks this predecessor of `metricType`, and then ignores it.
fn check_type(trigger: &mut TriggerBuilder<'_>, config: &TriggerConfig) {
    let Some(kind) = config.metadata.get("type") else {
        return;
    };
    let error = |allowed| FieldError::invalid("type", kind, allowed);
    match (
        kind.to_lowercase().as_str(),
        config.metric_type.as_deref().unwrap_or_default(),
    ) {
        ("average", "") => {}
        ("global", "") => trigger
            .warnings
            .push(error("it has no effect, as in KEDA; use metricType: Value")),
        (_, "") => trigger.errors.push(error("it must be average or global")),
        _ => trigger
            .errors
            .push(error("it cannot be set together with metricType")),
    }
}

fn metric(trigger: &mut TriggerBuilder<'_>, name: String, activation: &'static str) -> Metric {
    trigger
        .settings
        .replace("hpaMetricName", Value::Text(name.clone()));
    Metric {
        name,
        target: "targetValue",
        activation: Some(activation),
    }
}

fn unavailable(replacement: Option<f64>) -> Result<Measured, PollError> {
    Measured::empty_as(NAME, replacement, "metricUnavailableValue is not set")
}

struct ApiQuery {
    http: Http,
    /// Without the window.
    url: String,
    /// Length of the window in seconds.
    age: i64,
    /// Seconds between the end of the window and now.
    window_offset: i64,
    /// Number of points to go back from the last one, which may be incomplete.
    point_offset: usize,
    aggregator: String,
    if_unavailable: Option<f64>,
}

#[derive(Deserialize)]
struct Series {
    /// Times and values.
    pointlist: Vec<(f64, Option<f64>)>,
}

impl ApiQuery {
    fn build(mut trigger: TriggerBuilder<'_>, config: &TriggerConfig) -> BuildResult {
        trigger.require(
            &["query", "apiKey", "appKey"],
            "it is required without useClusterAgentProxy",
        );
        let before_scope = trigger
            .settings
            .text("query")
            .split('{')
            .next()
            .unwrap_or_default();
        let name = config.metric_name(&format!("{NAME}-{before_scope}"));
        let metric = metric(&mut trigger, name, "activationQueryValue");
        trigger.polled(metric, |settings| {
            let key = |field| secret_header(field, settings.text(field));
            let (site, query) = (settings.text("datadogSite"), escape(settings.text("query")));
            Ok(Self {
                http: config
                    .http(NAME, &TlsOptions::default())?
                    .with_timeout(settings.duration("timeout"))
                    .with_header("dd-api-key", key("apiKey")?)
                    .with_header("dd-application-key", key("appKey")?),
                url: format!("https://api.{site}/api/v1/query?query={query}"),
                age: settings.integer("age"),
                window_offset: settings.integer("timeWindowOffset"),
                point_offset: settings
                    .integer("lastAvailablePointOffset")
                    .try_into()
                    .unwrap_or(usize::MAX),
                aggregator: settings.text("queryAggregator").to_owned(),
                if_unavailable: settings.optional_float("metricUnavailableValue"),
            })
        })
    }

    fn value_of(&self, Series { pointlist }: &Series) -> Result<Option<f64>, PollError> {
        let Some(last) = pointlist.iter().rposition(|(_, value)| value.is_some()) else {
            return Ok(None);
        };
        let too_few =
            || PollError::invalid(NAME, "it has too few points for lastAvailablePointOffset");
        Ok(pointlist[last.checked_sub(self.point_offset).ok_or_else(too_few)?].1)
    }
}

impl Query for ApiQuery {
    async fn read(&self, now: Timestamp) -> Result<Measured, PollError> {
        let to = now.as_second().saturating_sub(self.window_offset);
        let from = to.saturating_sub(self.age);
        let response = self
            .http
            .fetch(&format!("{}&from={from}&to={to}", self.url))
            .await?;
        match (response.status(), response.header("x-ratelimit-reset")) {
            (StatusCode::UNPROCESSABLE_ENTITY, _) => return unavailable(self.if_unavailable),
            (StatusCode::TOO_MANY_REQUESTS, Some(seconds)) => {
                self.http.pause(std::time::Duration::from_secs(seconds))
            }
            _ => {}
        }
        if response.json_at::<String>("/status")? == "error" {
            return Err(PollError::refused(NAME, "the query has the status error"));
        }
        let series: Option<Vec<Series>> = response.json_at("/series")?;
        let series = series.unwrap_or_default();
        if series.len() > 1 && self.aggregator.is_empty() {
            return Err(response.invalid("it has several series, and queryAggregator is not set"));
        }
        // One series without points must not hide the values of the others.
        let values = series
            .iter()
            .filter_map(|series| self.value_of(series).transpose());
        let values: Vec<f64> = values.collect::<Result<_, _>>()?;
        if values.is_empty() {
            return unavailable(self.if_unavailable);
        }
        Ok(Measured::value(match self.aggregator.as_str() {
            "average" => values.iter().sum::<f64>() / values.len() as f64,
            _ => values.into_iter().fold(f64::MIN, f64::max),
        }))
    }
}

struct AgentMetric {
    http: Http,
    url: String,
    if_unavailable: Option<f64>,
}

impl AgentMetric {
    fn build(mut trigger: TriggerBuilder<'_>, config: &TriggerConfig) -> BuildResult {
        let fields = [
            "datadogMetricsService",
            "datadogNamespace",
            "datadogMetricNamespace",
            "datadogMetricName",
        ];
        trigger.require(&fields, "useClusterAgentProxy requires it");
        let [service, agent_namespace, namespace, name] =
            fields.map(|field| escape(trigger.settings.text(field)));
        let name = format!("datadogmetric@{namespace}:{name}");
        let metric = metric(&mut trigger, name.clone(), "activationTargetValue");
        trigger.polled(metric, |settings| {
            let mut http = config
                .http(NAME, &settings.tls_options())?
                .with_timeout(settings.duration("timeout"));
            if settings.has("authMode") {
                let token = secret_header("token", &format!("Bearer {}", settings.text("token")))?;
                http = http.with_header(AUTHORIZATION, token);
            }
            let port = settings.integer("datadogMetricsServicePort");
            let api = format!(
                "https://{service}.{agent_namespace}:{port}/apis/external.metrics.k8s.io/v1beta1"
            );
            let url = format!("{api}/namespaces/{namespace}/{name}");
            Ok(Self {
                http,
                url,
                if_unavailable: settings.optional_float("metricUnavailableValue"),
            })
        })
    }
}

impl Query for AgentMetric {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let response = self.http.fetch(&self.url).await?;
        if response.status() == StatusCode::UNPROCESSABLE_ENTITY {
            return unavailable(self.if_unavailable);
        }
        let list: serde_json::Value = response.json()?;
        let value = &list["items"][0]["value"];
        value
            .as_f64()
            .or_else(|| Some(value.as_str()?.parse::<Quantity>().ok()?.approximate_f64()))
            .map(Measured::value)
            .ok_or_else(|| response.invalid("it has no item whose value is a quantity"))
    }
}

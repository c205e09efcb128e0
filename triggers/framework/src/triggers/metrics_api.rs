//! The `metrics-api` trigger: a number in the response of an HTTP service.

use neap_connect::{FieldError, Http, PollError, TlsOptions, header_name, secret_header};
use reqwest::Url;

use super::http_value::{Format, check_location, value_at};
use super::service_endpoints::ServiceEndpoints;
use crate::builder::{Metric, TriggerBuilder};
use crate::config::TriggerConfig;
use crate::http_auth::{AUTH_FIELDS, HttpAuth};
use crate::measured::Measured;
use crate::metadata::{Field, Settings};
use crate::query::Query;
use crate::registry::BuildResult;

const NAME: &str = "metrics-api";

const FIELDS: &[Field] = &[
    Field::float("targetValue"),
    Field::float("activationTargetValue").or_default("0"),
    Field::text("url").required(),
    Field::text("format")
        .or_default("json")
        .one_of(&["prometheus", "json", "xml", "yaml"]),
    Field::text("valueLocation").required(),
    Field::boolean("unsafeSsl").or_default("false"),
    Field::boolean("aggregateFromKubeServiceEndpoints").or_default("false"),
    Field::text("aggregationType")
        .or_default("average")
        .one_of(&["average", "sum", "max", "min"]),
    Field::duration("timeout"),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, AUTH_FIELDS]);
    let auth = HttpAuth::check(&mut trigger);
    if !config.as_metric_source {
        trigger.require(&["targetValue"], "it must be a number other than 0");
    }
    trigger.check_result(&config.check_url("url", trigger.settings.text("url")));
    let metric = Metric {
        name: config.metric_name(&format!(
            "metric-api-{}",
            trigger.settings.text("valueLocation")
        )),
        target: "targetValue",
        activation: Some("activationTargetValue"),
    };
    trigger.polled(metric, |settings| MetricsApi::new(config, settings, &auth))
}

struct MetricsApi {
    http: Http,
    url: Url,
    /// The endpoints that replace the host of `url`.
    endpoints: Option<ServiceEndpoints>,
    format: Format,
    /// `valueLocation`: where the value is in the response.
    location: String,
}

impl MetricsApi {
    fn new(
        config: &TriggerConfig,
        settings: &Settings,
        auth: &HttpAuth,
    ) -> Result<Self, FieldError> {
        let format = match settings.text("format") {
            "prometheus" => Format::Prometheus,
            "yaml" => Format::Yaml,
            "xml" => Format::Xml,
            _ => Format::Json,
        };
        let location = settings.text("valueLocation");
        check_location(format, location)
            .map_err(|allowed| FieldError::invalid("valueLocation", location, allowed))?;
        let mut url = Url::parse(settings.text("url")).map_err(|_| {
            FieldError::redacted("url", "it must be a URL such as http://host:port/path")
        })?;
        let tls = if auth.uses("tls") {
            settings.tls_options()
        } else {
            TlsOptions::insecure_if(settings.boolean("unsafeSsl"))
        };
        let mut http = config
            .http(NAME, &tls)?
            .with_timeout(settings.duration("timeout"));
        if auth.uses("apiKey") {
            let (name, key) = (settings.text("keyParamName"), settings.text("apiKey"));
            if settings.text("method") == "query" {
                set_parameter(&mut url, non_empty_or(name, "api_key"), key);
            } else {
                let name = header_name("keyParamName", non_empty_or(name, "X-API-KEY"))?;
                http = http.with_header(name, secret_header("apiKey", key)?);
            }
        }
        let endpoints = settings
            .boolean("aggregateFromKubeServiceEndpoints")
            .then(|| {
                ServiceEndpoints::new(&config.context, &url, settings.text("aggregationType"))
            });
        Ok(Self {
            http: auth.apply(http, config, settings)?,
            url,
            endpoints: endpoints.transpose()?,
            format,
            location: location.to_owned(),
        })
    }

    async fn value_from(&self, url: Url) -> Result<f64, PollError> {
        let response = self.http.send(self.http.get(url)).await?;
        value_at(self.format, response.success()?, &self.location)
            .map_err(|reason| response.invalid(reason))
    }
}

impl Query for MetricsApi {
    async fn read(&self, _: jiff::Timestamp) -> Result<Measured, PollError> {
        match &self.endpoints {
            Some(endpoints) => endpoints.read(&self.url, |url| self.value_from(url)).await,
            None => self.value_from(self.url.clone()).await.map(Measured::value),
        }
    }
}

fn non_empty_or<'a>(name: &'a str, default: &'a str) -> &'a str {
    if name.is_empty() { default } else { name }
}

/// Sets a query parameter of the URL and removes previous values.
fn set_parameter(url: &mut Url, name: &str, value: &str) {
    let others: Vec<(String, String)> = url
        .query_pairs()
        .filter(|(key, _)| key != name)
        .map(|(key, value)| (key.into_owned(), value.into_owned()))
        .collect();
    url.query_pairs_mut()
        .clear()
        .extend_pairs(others)
        .append_pair(name, value);
}

//! The `loki` trigger: the result of an instant query in LogQL.

use jiff::Timestamp;
use neap_connect::encoding::form;
use neap_connect::{FieldError, Http, PollError, secret_header};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{
    AUTH_FIELDS, BuildResult, HttpAuth, Measured, Metric, Query, TriggerBuilder, instant_value,
};
use neap_triggers::metadata::{Field, Settings};
use reqwest::Url;

pub(crate) const NAME: &str = "loki";

const FIELDS: &[Field] = &[
    Field::text("serverAddress").required(),
    Field::text("query").required(),
    Field::float("threshold").required(),
    Field::float("activationThreshold"),
    Field::text("tenantName"),
    Field::boolean("ignoreNullValues").or_default("true"),
    Field::boolean("unsafeSsl"),
];

const PATH: &str = "/loki/api/v1/query";

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, AUTH_FIELDS]);
    let auth = HttpAuth::check(&mut trigger);
    trigger.clear_unused_target("threshold");
    let metric = Metric {
        name: config.metric_name(NAME),
        target: "threshold",
        activation: Some("activationThreshold"),
    };
    trigger.polled(metric, |settings| {
        let mut http = auth.apply(
            config.http(NAME, &settings.tls_options())?,
            config,
            settings,
        )?;
        if settings.has("tenantName") {
            http = http.with_header(
                "x-scope-orgid",
                secret_header("tenantName", settings.text("tenantName"))?,
            );
        }
        Ok(Loki {
            http,
            url: url(settings)?,
            if_null: settings.boolean("ignoreNullValues").then_some(0.0),
        })
    })
}

/// The address may contain the path of the API, or its beginning.
fn url(settings: &Settings) -> Result<Url, FieldError> {
    let mut url = Url::parse(settings.text("serverAddress"))
        .map_err(|_| settings.invalid("serverAddress", "it must be a URL"))?;
    let given = url.path().trim_end_matches('/').trim_end_matches(PATH);
    let prefix = if PATH.starts_with(&format!("{given}/")) {
        ""
    } else {
        given
    };
    url.set_path(&format!("{prefix}{PATH}"));
    url.set_query(Some(&form(&[("query", settings.text("query"))])));
    Ok(url)
}

struct Loki {
    http: Http,
    url: Url,
    if_null: Option<f64>,
}

impl Query for Loki {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        instant_value(
            NAME,
            &self.http.fetch(self.url.as_str()).await?,
            self.if_null,
        )
    }
}

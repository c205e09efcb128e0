//! The `splunk` trigger: a field of the first result of a saved search.

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::json::{number, parse_json};
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, unescape};

pub(crate) const NAME: &str = "splunk";

const FIELDS: &[Field] = &[
    Field::text("apiToken").from(&[Origin::Auth]),
    Field::text("password").from(&[Origin::Auth]),
    Field::text("username").from(&[Origin::Auth]).required(),
    Field::text("host").required(),
    Field::boolean("unsafeSsl"),
    Field::integer("targetValue").required(),
    Field::integer("activationValue").required(),
    Field::text("savedSearchName").required(),
    Field::text("valueField").required(),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    trigger.check_url("host");
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("savedSearchName"))),
        target: "targetValue",
        activation: Some("activationValue"),
    };
    trigger.polled(metric, |settings| {
        let (http, user) = (
            config.http(NAME, &settings.tls_options())?,
            settings.text("username"),
        );
        let http = match settings.text("apiToken") {
            "" => http.with_password(user, settings.text("password"))?,
            token => http.with_token("Bearer", "apiToken", token)?,
        };
        // KEDA does not escape the name, so users have done that.
        let name = settings.text("savedSearchName");
        let name = unescape(name, true).unwrap_or_else(|| name.to_owned());
        Ok(SavedSearch {
            http,
            url: format!(
                "{}/servicesNS/{}/search/search/jobs/export?output_mode=json",
                settings.base_url("host"),
                escape(user)
            ),
            search: format!("savedsearch {name}"),
            field: settings.text("valueField").to_owned(),
            activation: settings.float("activationValue"),
        })
    })
}

struct SavedSearch {
    http: Http,
    url: String,
    search: String,
    field: String,
    activation: f64,
}

impl Query for SavedSearch {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let response = self
            .http
            .send(self.http.post_form(&self.url, &[("search", &self.search)]))
            .await?;
        // Each result is a line. Previews come first, and count only a part of the events.
        let lines = response.success()?.split(|byte| *byte == b'\n');
        let first = lines
            .map_while(|line| parse_json(line).ok())
            .find(|line| line["preview"] != true);
        first
            .and_then(|line| number(&line["result"][&self.field]))
            // As in KEDA, a fraction does not activate.
            .map(|value| Measured::value(value).active_if(value.trunc() > self.activation))
            .ok_or_else(|| response.invalid("it has no result with a number in valueField"))
    }
}

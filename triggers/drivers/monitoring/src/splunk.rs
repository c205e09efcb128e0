//! The `splunk` trigger: a field of the first result of a saved search.

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::json::{elements, number, parse_json};
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, unescape};
use serde_json::Value;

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

/// Parts of the messages about events that were not searched. Other warnings and errors, such as those about a lookup,
/// may come with every search, and must not keep a target from scaling down.
const LOST_EVENTS: [&str; 3] = ["auto-finalized", "be incomplete", "Unable to distribute"];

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
            config.http_for_slow_queries(NAME, &settings.tls_options())?,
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
        let (mut first, mut lacks_events) = (None, false);
        // A line has a result or messages. Previews come first, and count only a part of the events.
        let lines = response.success()?.split(|byte| *byte == b'\n');
        let lines = lines.filter(|line| !line.trim_ascii().is_empty());
        for line in lines {
            let Ok(line) = parse_json(line) else {
                // The rest may have reported a loss.
                lacks_events = true;
                break;
            };
            lacks_events |= elements(&line["messages"]).iter().any(reports_loss);
            if first.is_none() && line["preview"] != true {
                first = line.get("result").cloned();
            }
        }
        let value = first
            .and_then(|result| number(&result[&self.field]))
            .ok_or_else(|| response.invalid("it has no result with a number in valueField"))?;
        Ok(Measured::value(value)
            // As in KEDA, a fraction does not activate.
            .active_if(value.trunc() > self.activation)
            .incomplete_if(lacks_events, "Splunk could not search all events"))
    }
}

fn reports_loss(message: &Value) -> bool {
    let text = message["text"].as_str().unwrap_or_default();
    message["type"] == "FATAL" || LOST_EVENTS.iter().any(|part| text.contains(part))
}

//! The `solr` trigger: the number of documents that a query finds.

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};

pub(crate) const NAME: &str = "solr";

const FIELDS: &[Field] = &[
    Field::text("host").required(),
    Field::text("collection").required(),
    Field::float("targetQueryValue").required(),
    Field::float("activationTargetQueryValue"),
    Field::text("query").or_default("*:*"),
    Field::text("username")
        .from(&[Origin::Auth, Origin::Metadata])
        .required(),
    Field::text("password")
        .from(&[Origin::Auth, Origin::Metadata])
        .required()
        .secret(),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    trigger.require_target("targetQueryValue");
    let metric = Metric {
        name: config.metric_name(NAME),
        target: "targetQueryValue",
        activation: Some("activationTargetQueryValue"),
    };
    trigger.polled(metric, |settings| {
        Ok(Documents {
            http: config
                .http(NAME, &settings.tls_options())?
                .with_password(settings.text("username"), settings.text("password"))?,
            url: format!(
                "{}/solr/{}/select?wt=json&rows=0&q={}",
                settings.base_url("host"),
                escape(settings.text("collection")),
                escape(settings.text("query"))
            ),
        })
    })
}

struct Documents {
    http: Http,
    url: String,
}

impl Query for Documents {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let response = self.http.fetch(&self.url).await?;
        let is_partial = response.json_at("/responseHeader/partialResults") == Ok(true);
        Ok(
            Measured::count(response.json_at("/response/numFound")?).incomplete_if(
                is_partial,
                "a shard has failed, or the search has timed out",
            ),
        )
    }
}

//! The `azure-log-analytics` trigger: the result of a query of a workspace.

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::json::elements;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use serde_json::{Value, json};

use super::Endpoint;
use super::application::CLIENT;
use super::kusto::{MAX_QUERY_SECONDS, single_value};
use super::service::Service;

pub(crate) const NAME: &str = "azure-log-analytics";

const FIELDS: &[Field] = &[
    Field::text("tenantId").from(&[Origin::Auth, Origin::Metadata, Origin::Env]),
    Field::text("clientId").from(&[Origin::Auth, Origin::Metadata, Origin::Env]),
    Field::text("clientSecret")
        .from(&[Origin::Auth, Origin::Metadata, Origin::Env])
        .secret(),
    Field::text("workspaceId")
        .from(&[Origin::Auth, Origin::Metadata, Origin::Env])
        .required(),
    Field::text("query").required(),
    Field::float("threshold").required(),
    Field::float("activationThreshold"),
    Field::text("logAnalyticsResourceURL"),
    Field::text("cloud").or_default("azurePublicCloud"),
    Field::boolean("unsafeSsl"),
    Field::duration("timeout"),
];

const SERVICE: Service = Service {
    name: NAME,
    hosts: [
        "api.loganalytics.io",
        "api.loganalytics.us",
        "api.loganalytics.azure.cn",
    ],
    private_field: "logAnalyticsResourceURL",
    login: CLIENT,
};

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    SERVICE.check(&mut trigger, config);
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("workspaceId"))),
        target: "threshold",
        activation: Some("activationThreshold"),
    };
    trigger.polled(metric, |settings| {
        let Endpoint { http, url } = SERVICE.endpoint(config, settings)?;
        let workspace = escape(settings.text("workspaceId"));
        Ok(Workspace {
            http,
            url: format!("{url}/v1/workspaces/{workspace}/query"),
            body: json!({"query": settings.text("query")}),
        })
    })
}

struct Workspace {
    http: Http,
    url: String,
    body: Value,
}

impl Query for Workspace {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let request = self
            .http
            .post(&self.url)
            .header("prefer", format!("wait={MAX_QUERY_SECONDS}"))
            .json(&self.body);
        let response = self.http.send_repeatable(request, |_| false).await?;
        let result: Value = response.json()?;
        let [table] = elements(&result["tables"]) else {
            return Err(response.invalid("it is not one table"));
        };
        Ok(single_value(&response, &table["rows"])?
            .incomplete_if(!result["error"].is_null(), "a part of the query has failed"))
    }
}

//! The `openstack-swift` trigger: the number of objects in a container.

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::json::elements;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use serde_json::Value;

use super::{LOGIN_FIELDS, keystone_url};

pub(crate) const NAME: &str = "openstack-swift";

const FIELDS: &[Field] = &[
    Field::text("swiftURL"),
    Field::text("containerName").required(),
    Field::integer("objectCount").or_default("2"),
    Field::integer("activationObjectCount"),
    Field::text("objectPrefix"),
    Field::text("objectDelimiter"),
    Field::text("objectLimit"),
    Field::integer("timeout").or_default("30"),
    Field::boolean("onlyFiles"),
    Field::text("regionName").from(&[Origin::Auth]),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, LOGIN_FIELDS]);
    trigger.require_either("userID", "appCredentialID");
    if trigger.has("userID") {
        trigger.require(&["password", "projectID"], "userID requires it");
    } else {
        trigger.require_together(&["appCredentialID", "appCredentialSecret"]);
    }
    for field in [
        "objectPrefix",
        "objectDelimiter",
        "objectLimit",
        "onlyFiles",
    ] {
        if trigger.has(field) {
            trigger.warnings.push(
                trigger
                    .settings
                    .invalid(field, "as in KEDA, all objects are counted"),
            );
        }
    }
    let mut name = vec![
        NAME,
        trigger.text("containerName"),
        trigger.text("objectPrefix"),
    ];
    name.retain(|part| !part.is_empty());
    let metric = Metric {
        name: config.metric_name(&name.join("-")),
        target: "objectCount",
        activation: Some("activationObjectCount"),
    };
    trigger.polled(metric, |settings| {
        Ok(Container {
            http: super::client(NAME, config, settings)?,
            account_url: settings.base_url("swiftURL").to_owned(),
            catalog_url: keystone_url(settings, "auth/catalog"),
            region: settings.text("regionName").to_owned(),
            name: escape(settings.text("containerName")),
        })
    })
}

struct Container {
    http: Http,
    /// Empty if the catalog has to be asked.
    account_url: String,
    catalog_url: String,
    region: String,
    name: String,
}

impl Container {
    async fn account_url(&self) -> Result<String, PollError> {
        if !self.account_url.is_empty() {
            return Ok(self.account_url.clone());
        }
        let response = self.http.fetch(&self.catalog_url).await?;
        let services: Vec<Value> = response.json_at("/catalog")?;
        services
            .iter()
            .filter(|service| service["type"] == "object-store")
            .flat_map(|service| elements(&service["endpoints"]))
            .filter(|endpoint| endpoint["interface"] == "public")
            .filter(|endpoint| self.region.is_empty() || endpoint["region"] == self.region)
            .find_map(|endpoint| Some(endpoint["url"].as_str()?.trim_end_matches('/').to_owned()))
            .ok_or_else(|| response.invalid("the catalog has no public object-store in the region"))
    }
}

impl Query for Container {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let url = format!("{}/{}", self.account_url().await?, self.name);
        let response = self.http.send(self.http.head(url)).await?;
        response.success()?;
        response
            .header("x-container-object-count")
            .map(Measured::count)
            .ok_or_else(|| response.invalid("it has no count of objects"))
    }
}

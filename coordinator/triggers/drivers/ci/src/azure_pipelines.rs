//! The `azure-pipelines` trigger: the jobs of an agent pool that these agents can take.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::json::elements;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, Settings};
use reqwest::StatusCode;
use serde_json::Value;

pub(crate) const NAME: &str = "azure-pipelines";

const FIELDS: &[Field] = &[
    Field::text("organizationURL")
        .from(&[Origin::Env, Origin::Auth, Origin::Metadata])
        .required(),
    Field::text("personalAccessToken").from(&[Origin::Auth, Origin::Env]),
    Field::text("parent"),
    Field::text("demands"),
    Field::text("poolName"),
    Field::integer("poolID"),
    Field::integer("targetPipelinesQueueLength").or_default("1"),
    Field::integer("activationTargetPipelinesQueueLength"),
    Field::integer("jobsToFetch").or_default("250"),
    Field::boolean("fetchUnfinishedJobsOnly"),
    Field::boolean("scaleOnInFlight").or_default("true"),
    Field::boolean("requireAllDemands"),
    Field::boolean("requireAllDemandsAndIgnoreOthers"),
    Field::boolean("caseInsensitiveDemandsProcessing"),
];

/// The ID of Azure DevOps in Entra ID.
const RESOURCE: &str = "499b84ac-1321-427f-aa17-267ca6975798";

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    trigger.check(
        "organizationURL",
        !trigger.text("organizationURL").ends_with('/'),
        "it must end with the name of the organization",
    );
    trigger.require_either("poolName", "poolID");
    if config.uses_azure_identity() != Ok(true) {
        trigger.require(
            &["personalAccessToken"],
            "give it, or use the podIdentity azure-workload",
        );
    }
    let is_given = |field| config.metadata_value(field).is_some();
    for other in ["fetchUnfinishedJobsOnly", "parent"] {
        trigger.check(
            other,
            !(is_given(other) && is_given("jobsToFetch")),
            "it cannot be set together with jobsToFetch",
        );
    }
    let id = trigger.settings.integer("poolID");
    let metric = Metric {
        name: config.metric_name(&format!(
            "{NAME}-{}",
            trigger.settings.text_or("poolName", &id.to_string())
        )),
        target: "targetPipelinesQueueLength",
        activation: Some("activationTargetPipelinesQueueLength"),
    };
    trigger.polled(metric, |settings| {
        let http = config.http(NAME, &settings.tls_options())?;
        let http = match settings.text("personalAccessToken") {
            "" => http.with_authorizer(config.azure_tokens(RESOURCE, "dev.azure.com")?),
            token => http.with_password("", token)?,
        };
        let query = if settings.has("fetchUnfinishedJobsOnly") || settings.has("parent") {
            "completedRequestCount=0".to_owned()
        } else {
            format!("$top={}", settings.integer("jobsToFetch"))
        };
        Ok(Pool {
            http,
            url: format!(
                "{}/_apis/distributedtask/pools",
                settings.text("organizationURL")
            ),
            name: settings.text("poolName").to_owned(),
            id: if settings.has("poolName") {
                OnceLock::new()
            } else {
                id.into()
            },
            query,
            agents: Agents::new(settings),
        })
    })
}

struct Pool {
    http: Http,
    url: String,
    name: String,
    id: OnceLock<i64>,
    query: String,
    agents: Agents,
}

impl Pool {
    async fn list(&self, suffix: &str) -> Result<Vec<Value>, PollError> {
        let response = self.http.fetch(&format!("{}{suffix}", self.url)).await?;
        if response.status() == StatusCode::NON_AUTHORITATIVE_INFORMATION {
            return Err(PollError::login(NAME, "it shows its sign-in page"));
        }
        response.json_at("/value")
    }

    async fn id(&self) -> Result<i64, PollError> {
        if let Some(id) = self.id.get() {
            return Ok(*id);
        }
        let pools = self
            .list(&format!("?poolName={}", escape(&self.name)))
            .await?;
        if let [pool] = &pools[..]
            && let Some(id) = pool["id"].as_i64()
        {
            return Ok(*self.id.get_or_init(|| id));
        }
        Err(PollError::refused(
            NAME,
            format!("{} pools have this poolName", pools.len()),
        ))
    }
}

impl Query for Pool {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let id = self.id().await?;
        let jobs = self
            .list(&format!("/{id}/jobrequests?{}", self.query))
            .await?;
        Ok(Measured::count(
            jobs.iter()
                .filter(|job| self.agents.are_needed_for(job))
                .count() as u64,
        ))
    }
}

/// The agents that are scaled.
struct Agents {
    parent: String,
    capabilities: BTreeSet<String>,
    ignores_case: bool,
    requires_all: bool,
    ignores_others: bool,
    counts_running: bool,
}

impl Agents {
    fn new(settings: &Settings) -> Self {
        let ignores_case = settings.boolean("caseInsensitiveDemandsProcessing");
        Self {
            parent: settings.text("parent").to_owned(),
            capabilities: demand_set(settings.text("demands").split(','), ignores_case),
            ignores_case,
            requires_all: settings.boolean("requireAllDemands"),
            ignores_others: settings.boolean("requireAllDemandsAndIgnoreOthers"),
            counts_running: settings.boolean("scaleOnInFlight"),
        }
    }

    fn are_needed_for(&self, job: &Value) -> bool {
        job["result"].is_null()
            && (self.counts_running || job["receiveTime"].is_null())
            && self.can_take(job)
    }

    fn can_take(&self, job: &Value) -> bool {
        if !self.parent.is_empty() {
            return elements(&job["matchedAgents"])
                .iter()
                .any(|agent| agent["name"] == self.parent);
        }
        if self.capabilities.is_empty() {
            return true;
        }
        let demands = demand_set(
            elements(&job["demands"]).iter().filter_map(Value::as_str),
            self.ignores_case,
        );
        if self.requires_all {
            demands == self.capabilities
        } else if self.ignores_others {
            demands.is_superset(&self.capabilities)
        } else {
            demands.is_subset(&self.capabilities)
        }
    }
}

/// Leaves out the version of the agent, which every job demands.
fn demand_set<'a>(demands: impl Iterator<Item = &'a str>, ignores_case: bool) -> BTreeSet<String> {
    demands
        .filter(|demand| !demand.is_empty() && !demand.starts_with("Agent.Version"))
        .map(|demand| {
            if ignores_case {
                demand.to_lowercase()
            } else {
                demand.to_owned()
            }
        })
        .collect()
}

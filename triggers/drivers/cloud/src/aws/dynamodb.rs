//! The `aws-dynamodb` trigger: the number of items that a query finds.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use neap_connect::PollError;
use neap_connect::identity::aws::{AwsApi, AwsService};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query};
use neap_triggers::metadata::{self, Field};
use serde_json::{Value, json};

pub(crate) const NAME: &str = "aws-dynamodb";

const FIELDS: &[Field] = &[
    Field::text("tableName").required(),
    Field::text("keyConditionExpression").required(),
    Field::text("indexName"),
    Field::integer("targetValue").or_default("-1"),
    Field::integer("activationTargetValue"),
    Field::text("filterExpression"),
    Field::text("expressionAttributeNames").required(),
    Field::text("expressionAttributeValues").required(),
];

pub(super) const SERVICE: AwsService = AwsService {
    name: "dynamodb",
    host_prefixes: &["dynamodb"],
};

/// What `targetValue` is if it is missing.
const NO_TARGET: i64 = -1;

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = super::builder(NAME, config, FIELDS);
    if trigger.settings.integer("targetValue") == NO_TARGET {
        trigger
            .settings
            .replace("targetValue", metadata::Value::Integer(0));
        trigger.require_target("targetValue");
    }
    let names: BTreeMap<String, String> =
        serde_json::from_str(trigger.text("expressionAttributeNames")).unwrap_or_default();
    trigger.check(
        "expressionAttributeNames",
        !names.is_empty(),
        r##"it must be JSON such as {"#k": "state"}"##,
    );
    let mut values =
        serde_json::from_str(trigger.text("expressionAttributeValues")).unwrap_or_default();
    trigger.check(
        "expressionAttributeValues",
        prepare_attributes(&mut values),
        r#"it must be JSON such as {":v": {"S": "new"}}"#,
    );
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("tableName"))),
        target: "targetValue",
        activation: Some("activationTargetValue"),
    };
    trigger.polled(metric, |settings| {
        let mut input = json!({
            "TableName": settings.text("tableName"),
            "KeyConditionExpression": settings.text("keyConditionExpression"),
            "ExpressionAttributeNames": names,
            "ExpressionAttributeValues": values,
            "Select": "COUNT",
        });
        for (key, field) in [
            ("IndexName", "indexName"),
            ("FilterExpression", "filterExpression"),
        ] {
            if settings.has(field) {
                input[key] = settings.text(field).into();
            }
        }
        Ok(Items {
            api: super::api(NAME, &SERVICE, config, settings)?,
            input,
        })
    })
}

/// Returns whether a map holds typed values, and encodes the binary ones. The parser of JSON limits the depth.
fn prepare_attributes(map: &mut Value) -> bool {
    map.as_object_mut()
        .is_some_and(|map| map.values_mut().all(prepare_attribute))
}

fn prepare_attribute(attribute: &mut Value) -> bool {
    let Some(typed) = attribute.as_object_mut() else {
        return false;
    };
    typed
        .iter_mut()
        .all(|(kind, value)| match (kind.as_str(), value) {
            ("S" | "N", Value::String(_)) | ("BOOL", Value::Bool(_)) | ("NULL", _) => true,
            ("B", Value::String(text)) => {
                *text = BASE64_STANDARD.encode(&text);
                true
            }
            ("L", Value::Array(list)) => list.iter_mut().all(prepare_attribute),
            ("M", map) => prepare_attributes(map),
            _ => false,
        })
}

struct Items {
    api: AwsApi,
    input: Value,
}

impl Query for Items {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        // As in KEDA, only the first megabyte is counted. Each further page would cost read capacity.
        let output = self
            .api
            .call_json("1.0", "DynamoDB_20120810.Query", &self.input)
            .await?;
        let count = output["Count"]
            .as_u64()
            .ok_or_else(|| PollError::invalid(NAME, "it has no Count"))?;
        let has_more = output["LastEvaluatedKey"]
            .as_object()
            .is_some_and(|key| !key.is_empty());
        Ok(Measured::count(count)
            .incomplete_if(has_more, "only the first megabyte of the items is counted; narrow the query, or use an indexName"))
    }
}

//! The target values in the metadata of triggers. The webhook reads no Secrets, so it cannot build the triggers.

use neap_api::validate::{Reason, Refusal};
use neap_api::{Pause, ScaleTrigger, ScaledObject};
use neap_decision::is_formula_input;
use neap_triggers::lint;
use neap_units::MilliValue;

/// These types reject a target value of 0 even where a formula replaces it.
const NEVER_ZERO: [&str; 12] = [
    "apache-kafka",
    "azure-cosmosdb",
    "azure-eventhub",
    "elastic-forecast",
    "gcp-spanner",
    "gcp-storage",
    "kafka",
    "node-spool",
    "nsq",
    "rabbitmq",
    "solace-direct-messaging",
    "solace-event-queue",
];

/// Refuses an object that cannot scale because target values are missing or unusable.
///
/// KEDA admits such an object, but never scales it. Either its scaler cannot be built or the API server refuses its HPA,
/// and without an HPA it polls nothing.
pub(crate) fn refusals(object: &ScaledObject) -> Vec<Refusal> {
    let targets = targets(object);
    if works_in_part(object, &targets) {
        return Vec::new();
    }
    targets.iter().filter_map(Target::fault).collect()
}

/// Returns the unusable target values that [`refusals`] lets pass. [`crate::missing_fields`] warns of the missing ones.
pub(crate) fn warnings(object: &ScaledObject) -> Vec<String> {
    let targets = targets(object);
    let faults: Vec<_> = targets.iter().filter_map(Target::unusable).collect();
    if faults.is_empty() || !works_in_part(object, &targets) {
        return Vec::new();
    }
    faults.iter().map(Refusal::to_string).collect()
}

/// Another trigger can still scale up, and neither a pause nor a schedule needs a trigger.
fn works_in_part(object: &ScaledObject, targets: &[Target<'_>]) -> bool {
    let (good, bad): (Vec<&Target<'_>>, Vec<_>) =
        targets.iter().partition(|one| one.fault().is_none());
    // A formula fails with any of its inputs, unless it handles their failures itself.
    let formula_works =
        !bad.iter().any(|one| one.is_formula_input) || object.spec.fallback_by_scaling_modifiers();
    good.iter()
        .any(|one| formula_works || !one.is_formula_input)
        || !matches!(object.pause(), Pause::None)
        || !object.replica_schedule().is_empty()
}

fn targets(object: &ScaledObject) -> Vec<Target<'_>> {
    let triggers = object.spec.triggers.iter().enumerate();
    let targets = triggers.map(|(index, trigger)| Target {
        index,
        trigger,
        is_formula_input: is_formula_input(object, trigger),
    });
    targets.collect()
}

/// The target value of one trigger.
pub(crate) struct Target<'a> {
    index: usize,
    trigger: &'a ScaleTrigger,
    is_formula_input: bool,
}

impl<'a> Target<'a> {
    pub(crate) fn without_formula(index: usize, trigger: &'a ScaleTrigger) -> Self {
        Self {
            index,
            trigger,
            is_formula_input: false,
        }
    }

    pub(crate) fn fault(&self) -> Option<Refusal> {
        match missing_target(self.trigger, self.is_formula_input) {
            Some(field) => Some(self.refusal("without a target value", field, "\"\"")),
            None => self.unusable(),
        }
    }

    /// Returns a fault if a value is written, and can never work.
    pub(crate) fn unusable(&self) -> Option<Refusal> {
        let trigger = self.trigger;
        if self.is_formula_input && !NEVER_ZERO.contains(&trigger.type_.as_str()) {
            return None;
        }
        let values: Vec<(&str, &str)> = target_fields(trigger)
            .iter()
            .filter_map(|field| Some((*field, written(trigger, field)?)))
            .collect();
        let &(field, value) = values.first()?;
        values
            .iter()
            .all(|(_, value)| is_unusable(trigger, value))
            .then(|| self.refusal("with this target value", field, value))
    }

    fn refusal(&self, cause: &str, field: &str, value: &str) -> Refusal {
        Refusal::new(
            Reason::Unlabelled,
            format!("{} cannot scale {cause}", self.trigger.type_),
            metadata_path(self.index, field),
            value,
            if self.trigger.is_pod_local() {
                "a value above 0"
            } else {
                "a number of at least 0.001"
            },
        )
    }
}

/// Returns the first of the [`target_fields`], if `trigger` needs one of them and has none.
pub(crate) fn missing_target(trigger: &ScaleTrigger, has_formula: bool) -> Option<&'static str> {
    let fields = target_fields(trigger);
    let first = *fields.first()?;
    let is_absent = fields.iter().all(|field| written(trigger, field).is_none());
    (is_absent && is_required(trigger, first, has_formula)).then_some(first)
}

/// Whether `trigger` has no default for its absent target `field`.
fn is_required(trigger: &ScaleTrigger, field: &str, has_formula: bool) -> bool {
    match trigger.type_.as_str() {
        "elasticsearch"
        | "opensearch"
        | "rabbitmq"
        | "solace-direct-messaging"
        | "solace-event-queue" => true,
        "arangodb"
        | "aws-dynamodb"
        | "azure-app-insights"
        | "couchdb"
        | "datadog"
        | "influxdb"
        | "kubernetes-workload"
        | "metrics-api"
        | "openstack-metric"
        | "pod-metric"
        | "postgresql"
        | "predictkube" => !has_formula,
        _ => lint::missing_fields(std::slice::from_ref(trigger))
            .iter()
            .any(|missing| missing.field == metadata_path(0, field)),
    }
}

fn is_unusable(trigger: &ScaleTrigger, value: &str) -> bool {
    if trigger.is_pod_local() {
        // These values may have a unit, which only their type can judge.
        let number = value.trim_end_matches(char::is_alphabetic).parse::<f64>();
        return number.is_ok_and(|number| number <= 0.0);
    }
    MilliValue::from_metric_f64(value.parse().unwrap_or(0.0)) == MilliValue::ZERO
}

/// Whether the written target value keeps `trigger` from being built outside a formula. As in KEDA, many types are built
/// with a number that they cannot scale by.
pub(crate) fn is_rejected_by_type(trigger: &ScaleTrigger) -> bool {
    let fields = target_fields(trigger).iter();
    let values: Vec<&str> = fields.filter_map(|field| written(trigger, field)).collect();
    let is_rejected =
        |value: &str| is_unusable(trigger, value) && !is_tolerated(&trigger.type_, value);
    !values.is_empty() && values.into_iter().all(is_rejected)
}

/// Whether a trigger is built in spite of its unusable target `value`.
fn is_tolerated(trigger_type: &str, value: &str) -> bool {
    let Ok(number) = value.parse::<f64>() else {
        return false;
    };
    match trigger_type {
        "node-accept-queue" | "node-pressure" | "node-spool" | "pod-metric" => false,
        "arangodb" | "azure-app-insights" | "azure-monitor" | "clickhouse" | "couchdb"
        | "influxdb" | "metrics-api" | "mssql" | "postgresql" | "predictkube" | "rabbitmq"
        | "solr" => number != 0.0,
        // It takes -1 for a missing value.
        "aws-dynamodb" => value != "-1",
        "temporal" => number >= 0.0,
        "kubernetes-resource" | "kubernetes-workload" => number > 0.0,
        _ => number > 0.0 || !NEVER_ZERO.contains(&trigger_type),
    }
}

/// Returns the fields that can hold the target value of `trigger`. One of them is enough. Empty if the value is fixed,
/// or may come from elsewhere.
///
/// The names are repeated here because the webhook builds no triggers. The tests in `admitted_objects` compare the two.
pub(crate) fn target_fields(trigger: &ScaleTrigger) -> &'static [&'static str] {
    match trigger.type_.as_str() {
        "activemq" | "temporal" => &["targetQueueSize"],
        "apache-kafka" | "kafka" | "liiklus" | "nats-jetstream" => &["lagThreshold"],
        "arangodb" | "couchdb" | "mongodb" | "mysql" => &["queryValue"],
        "artemis-queue" | "aws-sqs-queue" | "azure-queue" => &["queueLength"],
        "aws-cloudwatch" | "huawei-cloudeye" => &["targetMetricValue"],
        "aws-dynamodb"
        | "azure-app-insights"
        | "azure-monitor"
        | "elastic-forecast"
        | "gcp-spanner"
        | "gcp-stackdriver"
        | "kubernetes-resource"
        | "metrics-api"
        | "mssql"
        | "solarwinds"
        | "splunk"
        | "splunk-observability" => &["targetValue"],
        "aws-dynamodb-streams" | "aws-kinesis-stream" => &["shardCount"],
        "azure-blob" => &["blobCount"],
        "azure-cosmosdb" => &["changeFeedLagThreshold"],
        "azure-data-explorer"
        | "azure-log-analytics"
        | "dynatrace"
        | "graphite"
        | "loki"
        | "new-relic"
        | "openstack-metric"
        | "pod-metric"
        | "predictkube"
        | "prometheus"
        | "sumologic" => &["threshold"],
        "azure-eventhub" => &["unprocessedEventThreshold"],
        "azure-pipelines" => &["targetPipelinesQueueLength"],
        "azure-servicebus" => &["messageCount"],
        "beanstalkd"
        | "cpu"
        | "etcd"
        | "gcp-cloudtasks"
        | "gcp-pubsub"
        | "kubernetes-workload"
        | "memory"
        | "node-accept-queue"
        | "node-pressure"
        | "node-spool" => &["value"],
        "cassandra" | "clickhouse" | "postgresql" | "solr" => &["targetQueryValue"],
        "datadog" => &["targetValue", "queryValue"],
        // A parameter of the authentication comes before the metadata.
        "elasticsearch" | "opensearch" if trigger.authentication_ref().is_none() => {
            &["targetValue"]
        }
        "gcp-storage" => &["targetObjectCount"],
        "github-runner" => &["targetWorkflowQueueLength"],
        "ibmmq" => &["queueDepth"],
        "influxdb" => &["thresholdValue"],
        "nsq" => &["depthThreshold"],
        "openstack-swift" => &["objectCount"],
        "pulsar" => &["msgBacklogThreshold"],
        // Without a mode, 0 stands for the default.
        "rabbitmq" if written(trigger, "mode").is_some_and(|mode| mode != "Unknown") => &["value"],
        "redis" | "redis-cluster" | "redis-sentinel" => &["listLength"],
        "redis-cluster-streams" | "redis-sentinel-streams" | "redis-streams" => {
            match (
                written(trigger, "consumerGroup"),
                written(trigger, "lagCount"),
            ) {
                (None, _) => &["streamLength"],
                (Some(_), None | Some("0")) => &["pendingEntriesCount"],
                (Some(_), Some(_)) => &["lagCount"],
            }
        }
        "solace-direct-messaging" => &[
            "aggregatedClientTxByteRateTarget",
            "aggregatedClientAverageTxByteRateTarget",
            "aggregatedClientTxMsgRateTarget",
            "aggregatedClientAverageTxMsgRateTarget",
        ],
        "solace-event-queue" => &[
            "messageCountTarget",
            "messageSpoolUsageTarget",
            "messageReceiveRateTarget",
        ],
        _ => &[],
    }
}

pub(crate) fn metadata_path(index: usize, field: &str) -> String {
    format!("spec.triggers[{index}].metadata.{field}")
}

/// Returns the value of a field of the metadata. As in KEDA, a blank one counts as absent.
fn written<'a>(trigger: &'a ScaleTrigger, field: &str) -> Option<&'a str> {
    let value = trigger.metadata.get(field)?.trim();
    (!value.is_empty()).then_some(value)
}

#[cfg(test)]
#[path = "target_values_test.rs"]
mod tests;

//! The target values in the metadata of triggers. The webhook reads no Secrets, so it cannot build the triggers.

use neap_api::validate::{Reason, Refusal};
use neap_api::{Extensions, Pause, ScaleTrigger, ScaledObject};
use neap_decider::is_formula_input;
use neap_units::MilliValue;

/// Refuses an object if no trigger has a usable target value, unless it is paused.
///
/// KEDA admits such an object, but never scales it: the API server refuses its HPA, and without one it polls nothing.
pub(crate) fn refusals(object: &ScaledObject) -> Vec<Refusal> {
    let faults = faults(object);
    if works_in_part(object, &faults) {
        return Vec::new();
    }
    faults
}

/// Returns the unusable target values that [`refusals`] lets pass.
pub(crate) fn warnings(object: &ScaledObject) -> Vec<String> {
    let faults = faults(object);
    if !works_in_part(object, &faults) {
        return Vec::new();
    }
    faults.iter().map(ToString::to_string).collect()
}

/// Another trigger can still scale up, and a pause needs no trigger at all.
fn works_in_part(object: &ScaledObject, faults: &[Refusal]) -> bool {
    faults.len() < object.spec.triggers.len() || !matches!(object.pause(), Pause::None)
}

/// Returns a fault for each trigger whose written target value can never work.
fn faults(object: &ScaledObject) -> Vec<Refusal> {
    let extensions = Extensions::read(object, &mut Vec::new());
    let mut refusals = Vec::new();
    for (index, trigger) in object.spec.triggers.iter().enumerate() {
        if is_formula_input(object, &extensions, trigger) {
            continue;
        }
        let targets: Vec<(&str, &str)> = target_fields(trigger)
            .iter()
            .filter_map(|field| Some((*field, written(trigger, field)?)))
            .collect();
        if let Some(&(field, value)) = targets.first()
            && targets.iter().all(|(_, value)| is_unusable(trigger, value))
        {
            refusals.push(Refusal::new(
                Reason::Unlabelled,
                format!("{} cannot scale with this target value", trigger.type_),
                format!("spec.triggers[{index}].metadata.{field}"),
                value,
                if trigger.is_pod_local() {
                    "a value above 0"
                } else {
                    "a number of at least 0.001"
                },
            ));
        }
    }
    refusals
}

fn is_unusable(trigger: &ScaleTrigger, value: &str) -> bool {
    if trigger.is_pod_local() {
        // These values may have a unit, which only their type can judge.
        let number = value.trim_end_matches(char::is_alphabetic).parse::<f64>();
        return number.is_ok_and(|number| number <= 0.0);
    }
    MilliValue::from_metric_f64(value.parse().unwrap_or(0.0)) == MilliValue::ZERO
}

/// Returns the fields that can hold the target value of `trigger`. One of them is enough. Empty if the value is fixed,
/// or may come from elsewhere.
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

/// Returns the value of a field of the metadata. As in KEDA, a blank one counts as absent.
pub(crate) fn written<'a>(trigger: &'a ScaleTrigger, field: &str) -> Option<&'a str> {
    let value = trigger.metadata.get(field)?.trim();
    (!value.is_empty()).then_some(value)
}

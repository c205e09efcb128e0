//! Property test of trigger configurations: each is built or refused with a reason, without panics and without showing
//! secrets.

use neap_connect::TlsOptions;
use neap_triggers::{TriggerConfig, TriggerContext, build};
use proptest::prelude::*;

/// Names of fields of all trigger types, and some unknown ones.
const FIELD_NAMES: &[&str] = &[
    "Cert",
    "GoogleApplicationCredentials",
    "accountName",
    "activationLagCount",
    "activationListLength",
    "activationQueryValue",
    "activationTargetQueryValue",
    "activationTargetValue",
    "activationThreshold",
    "activationValue",
    "address",
    "addresses",
    "aggregateFromKubeServiceEndpoints",
    "aggregationType",
    "apiKey",
    "appKey",
    "authModes",
    "awsAccessKeyID",
    "awsEndpoint",
    "awsRegion",
    "awsRoleArn",
    "awsSecretAccessKey",
    "bearerToken",
    "bootstrapServers",
    "ca",
    "caCert",
    "cert",
    "clientID",
    "clientSecret",
    "cloud",
    "connection",
    "connectionString",
    "consumerGroup",
    "containerName",
    "customAuthHeader",
    "customAuthValue",
    "customHeaders",
    "databaseIndex",
    "datadogSite",
    "dbName",
    "desiredReplicas",
    "enableTLS",
    "end",
    "endpointParams",
    "excludeUnacknowledged",
    "format",
    "groupByNode",
    "host",
    "hosts",
    "ignoreNullValues",
    "key",
    "keyParamName",
    "keyPassword",
    "kind",
    "lagCount",
    "lagThreshold",
    "listLength",
    "listName",
    "maxAge",
    "method",
    "metric",
    "metricStatPeriod",
    "mode",
    "namespace",
    "oauthTokenURI",
    "operation",
    "owner",
    "pageSize",
    "partitionLimitation",
    "password",
    "path",
    "pendingEntriesCount",
    "podSelector",
    "port",
    "ports",
    "protocol",
    "query",
    "queryParameters",
    "queryValue",
    "queueLength",
    "queueName",
    "queueURL",
    "resource",
    "sasl",
    "scalerAddress",
    "scopes",
    "sentinelMaster",
    "sentinelPassword",
    "serverAddress",
    "sslmode",
    "start",
    "stream",
    "streamLength",
    "targetQueryValue",
    "targetValue",
    "threshold",
    "timeout",
    "timezone",
    "tls",
    "token",
    "topic",
    "type",
    "unknown",
    "unsafeSsl",
    "url",
    "useRegex",
    "userName",
    "username",
    "value",
    "valueLocation",
    "vhostName",
    "window",
    "workloadIdentityResource",
];

/// Text that every secret value contains.
const SECRET_MARK: &str = "5ecr3t";

fn any_value() -> impl Strategy<Value = String> {
    prop_oneof![
        "[ -~]{0,20}",
        "\\PC{0,12}",
        "-?[0-9]{1,20}(\\.[0-9]{1,3})?(e[0-9])?",
        "([0-9,*/?-]{1,4} ){4}[0-9,*/?-]{1,4}",
        proptest::sample::select(vec![
            "true",
            "false",
            "enable",
            "disable",
            "5",
            "0.5",
            "10s",
            "backlog",
            "delay",
            "cpu",
            "some",
            "UTC",
            "json",
            "yaml",
            "basic",
            "bearer,tls",
            "apiKey",
            "tls",
            "custom",
            "oauth",
            "app=demo,x in (a)",
            "http://h:1/v",
            "amqp://h/v",
            "a=b,c=d",
            "1-4,7",
            "user:p@tcp(h:3306)/db?tls=true&x=1",
            "postgres://u:p@h:1,g/db?x=1",
            "host=h port=1 user=u",
            "h:1",
            "h:1,g:2",
            "h",
            "QueueLength",
            "MessageRate",
            "0 5 * * *",
            "0 6 * * *",
            "query",
            "header",
            "some",
        ])
        .prop_map(str::to_owned),
    ]
}

/// Returns valid metadata. Random fields are added to it or replace it.
fn valid_metadata(trigger_type: &str) -> &'static [(&'static str, &'static str)] {
    match trigger_type {
        "aws-cloudwatch" | "aws-sqs-queue" => &[
            ("awsRegion", "eu-west-1"),
            ("identityOwner", "operator"),
            ("queueURL", "q"),
            ("expression", "e"),
            ("targetMetricValue", "1"),
            ("minMetricValue", "0"),
        ],
        "azure-queue" | "azure-servicebus" => {
            &[("queueName", "q"), ("accountName", "a"), ("namespace", "n")]
        }
        "datadog" => &[("query", "sum:a{*}"), ("queryValue", "1")],
        "external" => &[("scalerAddress", "h:1")],
        "github-runner" => &[
            ("owner", "o"),
            ("runnerScope", "org"),
            ("applicationID", "1"),
            ("installationID", "1"),
        ],
        "kafka" | "apache-kafka" => &[("bootstrapServers", "h:1"), ("consumerGroup", "g")],
        "cpu" | "memory" => &[("value", "50")],
        "cron" => &[
            ("start", "0 5 * * *"),
            ("end", "0 6 * * *"),
            ("timezone", "UTC"),
            ("desiredReplicas", "2"),
        ],
        "external-push" => &[("httpScaledObject", "web")],
        "kubernetes-workload" => &[("podSelector", "app=demo"), ("value", "1")],
        "metrics-api" => &[
            ("url", "http://h/m"),
            ("valueLocation", "a"),
            ("targetValue", "1"),
        ],
        "mysql" => &[("query", "SELECT 1"), ("queryValue", "1")],
        "node-accept-queue" => &[("port", "80"), ("value", "1")],
        "node-pressure" => &[("resource", "cpu"), ("value", "1")],
        "node-spool" => &[("path", "/var/spool/in"), ("value", "5")],
        "postgresql" => &[
            ("query", "SELECT 1"),
            ("targetQueryValue", "1"),
            ("host", "h"),
            ("port", "1"),
            ("userName", "u"),
            ("dbName", "d"),
            ("sslmode", "disable"),
        ],
        "prometheus" => &[
            ("serverAddress", "http://h"),
            ("query", "up"),
            ("threshold", "1"),
        ],
        "rabbitmq" => &[("host", "http://h/v"), ("queueName", "q")],
        name if name.ends_with("-streams") => &[("stream", "s"), ("address", "h:1")],
        name if name.starts_with("redis") => &[("listName", "l"), ("address", "h:1")],
        other => panic!("no valid metadata for {other}"),
    }
}

fn any_fields() -> impl Strategy<Value = Vec<(String, String)>> {
    proptest::collection::vec(
        (
            proptest::sample::select(FIELD_NAMES).prop_map(str::to_owned),
            any_value(),
        ),
        0..20,
    )
}

/// Checks that every trigger type of `context` is built or refused with a reason for any metadata,
/// and that `Debug` and errors show no secrets.
pub(crate) fn assert_handles_any_metadata(context: &TriggerContext) {
    // Creating an HTTP client takes milliseconds, so these are kept open.
    let any_trigger = TriggerConfig::new("", context.clone());
    let _clients =
        [false, true].map(|insecure| any_trigger.http("", &TlsOptions::insecure_if(insecure)));
    let config = ProptestConfig {
        failure_persistence: None,
        cases: 2_000,
        ..ProptestConfig::default()
    };
    proptest!(config, |(
        trigger_type in proptest::sample::select(context.trigger_types()),
        metadata in any_fields(),
        auth in any_fields(),
        env in any_fields(),
        metric_type in proptest::option::of(proptest::sample::select(vec!["AverageValue", "Value", "Utilization", "other"])),
        identity in proptest::sample::select(vec!["", "none", "azure-workload", "aws", "unknown"]),
    )| {
        let mut config = TriggerConfig::new(trigger_type, context.clone());
        config.metadata = valid_metadata(trigger_type).iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        config.metadata.extend(metadata);
        // The mark makes each secret value recognizable and not blank.
        let marked = |fields: Vec<(String, String)>| fields.into_iter().map(|(name, value)| (name, format!("{value}{SECRET_MARK}"))).collect::<Vec<_>>();
        config.auth_params = marked(auth).into_iter().collect();
        for (name, value) in marked(env) {
            config.metadata.insert(format!("{name}FromEnv"), name.to_uppercase());
            config.resolved_env.insert(name.to_uppercase(), value);
        }
        config.metric_type = metric_type.map(str::to_owned);
        config.pod_identity.provider = identity.to_owned();
        let output = match build(&config) {
            Ok(built) => {
                prop_assert!(!built.metrics.is_empty());
                prop_assert!(built.warnings.iter().all(|warning| warning.to_string().len() > 10));
                let warnings: Vec<String> = built.warnings.iter().map(ToString::to_string).collect();
                format!("{:?} {:?} {:?} {warnings:?}", built.settings, built.source, built.warnings)
            }
            Err(error) => {
                prop_assert!(error.to_string().starts_with(&format!("trigger \"{trigger_type}\" at index 0: ")), "{}", error);
                format!("{error:?} {error}")
            }
        };
        prop_assert!(!output.contains(SECRET_MARK), "{}", output);
        let printed_config = format!("{config:?}");
        prop_assert!(!printed_config.contains(SECRET_MARK), "{}", printed_config);
    });
}

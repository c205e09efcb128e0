//! Property test of trigger configurations: each is built or refused with a reason, without panics and without showing
//! secrets.

use neap_connect::TlsOptions;
use neap_triggers::testing::example;
use neap_triggers::{TriggerConfig, TriggerContext, build, fields};
use proptest::prelude::*;
use proptest::sample::Index;

/// Keys that are in no table of fields.
const OTHER_KEYS: &[&str] = &[
    "GoogleApplicationCredentials",
    "awsAccessKeyID",
    "awsRoleArn",
    "awsSecretAccessKey",
    "cloud",
    "httpScaledObject",
    "unknown",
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

/// Returns the example of a type, and the keys that random values are given for.
fn example_with_keys(context: &TriggerContext, name: &str) -> (TriggerConfig, Vec<&'static str>) {
    let config = example(context, name);
    let mut keys = OTHER_KEYS.to_vec();
    for field in fields(&config).expect(name) {
        keys.push(field.name);
        keys.extend(field.aliases);
    }
    (config, keys)
}

fn any_fields() -> impl Strategy<Value = Vec<(Index, String)>> {
    proptest::collection::vec((any::<Index>(), any_value()), 0..4)
}

/// Checks that every trigger type of `context` is built or refused with a reason for any metadata,
/// and that `Debug` and errors show no secrets.
pub(crate) fn assert_handles_any_metadata(context: &TriggerContext) {
    // Creating an HTTP client takes milliseconds, so these are kept open.
    let any_trigger = TriggerConfig::new("", context.clone());
    let _clients =
        [false, true].map(|insecure| any_trigger.http("", &TlsOptions::insecure_if(insecure)));
    let examples: Vec<_> = context
        .trigger_types()
        .into_iter()
        .map(|name| example_with_keys(context, name))
        .collect();
    let config = ProptestConfig {
        failure_persistence: None,
        cases: 3_000,
        ..ProptestConfig::default()
    };
    proptest!(config, |(
        (mut config, keys) in proptest::sample::select(examples),
        metadata in any_fields(),
        auth in any_fields(),
        env in any_fields(),
        metric_type in proptest::option::of(proptest::sample::select(vec!["AverageValue", "Value", "Utilization", "other"])),
        identity in proptest::sample::select(vec!["", "none", "azure-workload", "aws", "gcp", "unknown"]),
    )| {
        let trigger_type = config.trigger_type.clone();
        config.metadata.extend(metadata.into_iter().map(|(key, value)| (key.get(&keys).to_string(), value)));
        // The mark makes each secret value recognizable and not blank.
        let marked = |fields: Vec<(Index, String)>| {
            fields.into_iter().map(|(key, value)| (*key.get(&keys), format!("{value}{SECRET_MARK}")))
        };
        for (name, value) in marked(auth) {
            config.auth_params.insert(name, value);
        }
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

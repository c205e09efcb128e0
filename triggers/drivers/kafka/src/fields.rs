//! The fields of the two trigger types. KEDA has a client library for each, and slightly different rules.

use std::collections::BTreeSet;

use neap_connect::FieldError;
use neap_triggers::TriggerConfig;
use neap_triggers::driver::TriggerBuilder;
use neap_triggers::metadata::{self, Field, Kind, Origin, Settings, Value};

const AUTH: &[Origin] = &[Origin::Auth];
const OR_AUTH: &[Origin] = &[Origin::Metadata, Origin::Auth];
const OR_ENV: &[Origin] = &[Origin::Metadata, Origin::Env];

const PARTITIONS: Field = Field::new("partitionLimitation", Kind::Integers).with_range('-');

const COMMON: &[Field] = &[
    Field::list("bootstrapServers").from(OR_ENV).required(),
    Field::text("consumerGroup").from(OR_ENV).required(),
    Field::at_least("lagThreshold", 1).or_default("10"),
    Field::at_least("activationLagThreshold", 0),
    Field::text("offsetResetPolicy")
        .one_of(&["latest", "earliest"])
        .or_default("latest"),
    Field::boolean("allowIdleConsumers"),
    Field::boolean("excludePersistentLag"),
    Field::boolean("scaleToZeroOnInvalidOffset"),
    Field::boolean("limitToPartitionsWithLag"),
    Field::boolean("ensureEvenDistributionOfPartitions"),
    Field::text("tls")
        .from(OR_AUTH)
        .one_of(&["enable", "disable"])
        .or_default("disable"),
    Field::text("ca").from(AUTH),
    Field::text("cert").from(AUTH),
    Field::text("key").from(AUTH),
    Field::text("keyPassword").from(AUTH),
    Field::text("username").from(AUTH),
    Field::text("password").from(AUTH),
    Field::text("awsRegion"),
];

const KAFKA: &[Field] = &[
    Field::text("topic").from(OR_ENV),
    Field::text("partitionLimitation"),
    Field::boolean("fullMetadata").or_default("true"),
    Field::text("version"),
    Field::boolean("unsafeSsl"),
    Field::text("sasl").from(OR_AUTH).one_of(&[
        "none",
        "plaintext",
        "scram_sha256",
        "scram_sha512",
        "oauthbearer",
        "gssapi",
    ]),
    Field::text("saslTokenProvider")
        .from(OR_AUTH)
        .one_of(&["bearer", "aws_msk_iam"]),
    Field::text("scopes").from(AUTH),
    Field::text("oauthTokenEndpointUri").from(AUTH),
    Field::text("oauthExtensions").from(AUTH),
    Field::text("keytab").from(AUTH),
    Field::text("ccacheName").from(AUTH),
    Field::text("realm").from(AUTH),
    Field::text("kerberosConfig").from(AUTH),
    Field::text("kerberosServiceName").from(AUTH),
    Field::boolean("kerberosDisableFAST").from(AUTH),
];

const APACHE_KAFKA: &[Field] = &[
    Field::list("topic").from(OR_ENV),
    PARTITIONS,
    Field::text("sasl")
        .from(OR_AUTH)
        .one_of(&[
            "none",
            "plaintext",
            "scram_sha256",
            "scram_sha512",
            "gssapi",
            "aws_msk_iam",
        ])
        .or_default("none"),
];

const FOR_SASL: &str = "this kind of sasl requires it in the TriggerAuthentication";

pub(crate) fn kafka(config: &TriggerConfig) -> TriggerBuilder<'_> {
    let mut trigger = common("kafka", config, KAFKA);
    trigger.check_result(&partitions(config));
    if trigger.has("ensureEvenDistributionOfPartitions") {
        trigger.require(&["topic"], "ensureEvenDistributionOfPartitions requires it");
        trigger.forbid(
            &["limitToPartitionsWithLag"],
            "it cannot be set together with ensureEvenDistributionOfPartitions",
        );
    }
    if !trigger.has("fullMetadata") {
        trigger.require(&["topic"], "it is required if fullMetadata is false");
    }
    if trigger.has("version") {
        trigger.check(
            "version",
            is_version(trigger.settings.text("version")),
            "it must be a version such as 3.9.0",
        );
    }
    match trigger.settings.text("sasl") {
        "scram_sha256" | "scram_sha512" => trigger.require(&["username", "password"], FOR_SASL),
        "oauthbearer" if !uses_msk_iam(&trigger.settings) => {
            trigger.require(&["username", "password", "oauthTokenEndpointUri"], FOR_SASL);
            let mut extensions = trigger.settings.text("oauthExtensions").split(',');
            let are_pairs = !trigger.has("oauthExtensions")
                || extensions.all(|pair| pair.matches('=').count() == 1);
            trigger.check(
                "oauthExtensions",
                are_pairs,
                "it must be a list of key=value separated by ','",
            );
        }
        "gssapi" => {
            trigger.require(&["username", "realm", "kerberosConfig"], FOR_SASL);
            let secrets = ["password", "keytab", "ccacheName"]
                .iter()
                .filter(|field| trigger.has(field))
                .count();
            trigger.check(
                "sasl",
                secrets == 1,
                "gssapi requires exactly one of password, keytab and ccacheName",
            );
        }
        _ => {}
    }
    trigger
}

pub(crate) fn apache_kafka(config: &TriggerConfig) -> TriggerBuilder<'_> {
    let mut trigger = common("apache-kafka", config, APACHE_KAFKA);
    for field in ["sasl", "tls"] {
        let values = [
            config.metadata.get(field).map(String::as_str),
            config.auth_params.get(field),
        ];
        let is_unique = values.iter().any(|value| value.is_none_or(str::is_empty));
        trigger.check(
            field,
            is_unique,
            "it cannot be both in metadata and in the TriggerAuthentication",
        );
    }
    if !trigger.has("topic") {
        trigger
            .settings
            .replace(PARTITIONS.name(), Value::Integers(Vec::new()));
    }
    trigger
}

fn common<'a>(name: &'static str, config: &'a TriggerConfig, own: &[Field]) -> TriggerBuilder<'a> {
    let mut trigger = TriggerBuilder::new(name, config, &[COMMON, own]);
    if trigger.has("limitToPartitionsWithLag") {
        trigger.require(&["topic"], "limitToPartitionsWithLag requires it");
        trigger.forbid(
            &["allowIdleConsumers"],
            "it cannot be set together with limitToPartitionsWithLag",
        );
    }
    let has_tls = trigger.settings.text("tls") == "enable";
    if has_tls && (trigger.has("cert") || trigger.has("key")) {
        trigger.require(&["cert", "key"], "cert and key must be given together");
    }
    if trigger.settings.text("sasl") == "plaintext" {
        trigger.require(&["username", "password"], FOR_SASL);
    }
    if uses_msk_iam(&trigger.settings) {
        trigger.check("tls", has_tls, "with aws_msk_iam it must be enable");
        trigger.require(&["awsRegion"], "aws_msk_iam requires it");
        trigger.check_result(&config.aws_identity());
    }
    trigger
}

pub(crate) fn uses_msk_iam(settings: &Settings) -> bool {
    let mechanism = (settings.text("sasl"), settings.text("saslTokenProvider"));
    matches!(
        mechanism,
        ("aws_msk_iam", _) | ("oauthbearer", "aws_msk_iam")
    )
}

/// Returns the topics, or none for all that the group consumes.
pub(crate) fn topics(settings: &Settings) -> Vec<String> {
    match settings.text("topic") {
        "" => settings.list("topic").to_vec(),
        topic => vec![topic.to_owned()],
    }
}

/// Returns the partitions that count, or none if all do.
pub(crate) fn partitions(config: &TriggerConfig) -> Result<BTreeSet<i64>, FieldError> {
    let (settings, mut errors) = metadata::read(&[&[PARTITIONS]], config);
    match (errors.pop(), settings.get(PARTITIONS.name())) {
        (Some(error), _) => Err(error),
        (None, Some(Value::Integers(numbers))) => Ok(numbers.iter().copied().collect()),
        (None, _) => Ok(BTreeSet::new()),
    }
}

/// Versions before 1.0.0 have four numbers.
fn is_version(text: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let expected = if text.starts_with('0') { 4 } else { 3 };
    text.split('.').all(is_number) && text.split('.').count() == expected
}

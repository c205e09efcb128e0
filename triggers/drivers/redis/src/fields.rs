//! Fields with the connection settings of all Redis triggers.

use std::sync::Arc;

use neap_connect::{Digest, TlsOptions};
use neap_triggers::metadata::{Field, Origin, Settings, Value, parse_bool};
use neap_triggers::{FieldError, TriggerConfig};

use crate::link::{RedisLink, RedisLinks};
use crate::settings::{Deployment, RedisSettings, parse_address};

const METADATA_AUTH_ENV: &[Origin] = &[Origin::Metadata, Origin::Auth, Origin::Env];
const METADATA_ENV_AUTH: &[Origin] = &[Origin::Metadata, Origin::Env, Origin::Auth];
const AUTH: &[Origin] = &[Origin::Auth];

/// Declaration of the fields.
pub(crate) const CONNECTION_FIELDS: &[Field] = &[
    Field::list("address")
        .or_named(&["addresses"])
        .from(METADATA_AUTH_ENV),
    Field::text("username").from(METADATA_ENV_AUTH),
    Field::text("password").from(METADATA_ENV_AUTH).secret(),
    Field::text("sentinelUsername").from(METADATA_AUTH_ENV),
    Field::text("sentinelPassword")
        .from(METADATA_AUTH_ENV)
        .secret(),
    Field::text("sentinelMaster").from(METADATA_AUTH_ENV),
    Field::list("host")
        .or_named(&["hosts"])
        .from(METADATA_ENV_AUTH),
    Field::list("port")
        .or_named(&["ports"])
        .from(METADATA_ENV_AUTH),
    Field::boolean("unsafeSsl").or_default("false"),
    Field::text("Cert").or_named(&["cert"]).from(AUTH).secret(),
    Field::text("key").from(AUTH).secret(),
    Field::text("keyPassword").from(AUTH).secret(),
    Field::text("ca").from(AUTH).secret(),
];

/// Adds `host` and `port` to the list in `address`, and merges `tls` into the boolean `enableTLS`. Adds an error for
/// each invalid field, and for each address to which the credentials may not be sent.
pub(crate) fn normalize_connection(
    settings: &mut Settings,
    config: &TriggerConfig,
    errors: &mut Vec<FieldError>,
) {
    let (hosts, ports) = (settings.list("host"), settings.list("port"));
    let mut addresses = settings.list("address").to_vec();
    if !hosts.is_empty() && !ports.is_empty() {
        if hosts.len() != ports.len() {
            let given = format!("{} hosts and {} ports", hosts.len(), ports.len());
            errors.push(FieldError::invalid(
                "host and port",
                given,
                "there must be as many ports as hosts",
            ));
        }
        addresses.extend(
            hosts
                .iter()
                .zip(ports)
                .map(|(host, port)| join_address(host, port)),
        );
    }
    if addresses.first().is_none_or(String::is_empty) {
        let allowed =
            "it must be a list of host:port separated by commas, or host and port must be given";
        errors.push(FieldError::missing("address", allowed));
    }
    let secret = ["address", "host", "port"]
        .iter()
        .any(|name| settings.is_secret(name));
    settings.set("address", Value::List(addresses), secret);
    for (host, port) in settings
        .list("address")
        .iter()
        .filter_map(|text| parse_address(text))
    {
        let refused = config.check_host("address", &host, port).err();
        errors.extend(refused.map(|error| settings.redact_error(error)));
    }
    let enable = match (settings.text("enableTLS"), settings.text("tls")) {
        ("", "") => false,
        ("", "enable") => true,
        ("", "disable") => false,
        ("", _) => {
            errors.push(FieldError::invalid(
                "tls",
                "<redacted>",
                "it must be enable or disable",
            ));
            false
        }
        (text, "") => parse_bool(text).unwrap_or_else(|| {
            errors.push(FieldError::invalid(
                "enableTLS",
                text,
                "it must be true or false",
            ));
            false
        }),
        (text, _) => {
            errors.push(FieldError::invalid(
                "enableTLS",
                text,
                "it cannot be set together with tls of the TriggerAuthentication",
            ));
            false
        }
    };
    settings.set("enableTLS", Value::Bool(enable), false);
    settings.replace("tls", Value::Text(String::new()));
}

fn join_address(host: &str, port: &str) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Returns the connections for the settings, or why they cannot work, and a number that identifies this result. Does not
/// connect yet.
pub(crate) fn find_link(
    settings: &Settings,
    config: &TriggerConfig,
    deployment: Deployment,
    links: &RedisLinks,
) -> (Result<Arc<RedisLink>, FieldError>, u128) {
    let found = redis_settings(settings, deployment).and_then(|redis| {
        let redis = redis.with_network(config.network().settings());
        links.link(&config.object.namespace, redis)
    });
    match found {
        Ok((link, identity)) => (Ok(link), identity.0),
        Err(error) => {
            let identity = Digest::of([error.to_string()]);
            (Err(error), identity.0)
        }
    }
}

fn redis_settings(
    settings: &Settings,
    deployment: Deployment,
) -> Result<RedisSettings, FieldError> {
    let enabled = settings.boolean("enableTLS");
    let tls = enabled.then(|| TlsOptions {
        cert: settings.text("Cert").to_owned(),
        ..settings.tls_options()
    });
    let redis = RedisSettings::new(deployment, settings.list("address"))
        .map_err(|error| settings.redact_error(error))?
        .with_database(settings.integer("databaseIndex"))
        .with_login(settings.text("username"), settings.text("password"))
        .with_tls(tls);
    redis.with_sentinel(
        settings.text("sentinelMaster"),
        settings.text("sentinelUsername"),
        settings.text("sentinelPassword"),
    )
}

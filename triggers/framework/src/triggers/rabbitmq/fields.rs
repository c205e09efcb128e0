//! Fields of the `rabbitmq` trigger and their valid combinations.

use neap_connect::FieldError;

use super::mode::Mode;
use crate::metadata::{Field, Kind, Origin, Settings, Value};

const AUTH: &[Origin] = &[Origin::Auth];
const AUTH_OR_ENV: &[Origin] = &[Origin::Auth, Origin::Env];
const METADATA_OR_AUTH: &[Origin] = &[Origin::Metadata, Origin::Auth];

/// Value of `mode` if it is not set, as in KEDA.
const UNKNOWN: &str = "Unknown";
/// Number of messages per replica if neither `value` nor `queueLength` is set.
const DEFAULT_LENGTH: f64 = 20.0;

pub(super) const FIELDS: &[Field] = &[
    Field::text("queueName").required(),
    Field::text("mode").or_default(UNKNOWN),
    Field::float("queueLength"),
    Field::float("value"),
    Field::float("activationValue"),
    Field::text("host")
        .from(&[Origin::Metadata, Origin::Auth, Origin::Env])
        .required()
        .secret(),
    Field::text("protocol")
        .from(METADATA_OR_AUTH)
        .or_default("auto"),
    Field::text("vhostName").from(METADATA_OR_AUTH),
    Field::boolean("useRegex"),
    Field::boolean("excludeUnacknowledged"),
    Field::integer("pageSize").or_default("100"),
    Field::text("operation").or_default("sum"),
    Field::duration("timeout"),
    Field::text("username").from(AUTH_OR_ENV),
    Field::text("password").from(AUTH_OR_ENV).secret(),
    Field::text("ca").from(AUTH).secret(),
    Field::text("cert").from(AUTH).secret(),
    Field::text("key").from(AUTH).secret(),
    Field::text("keyPassword").from(AUTH).secret(),
    Field::text("tls").from(AUTH).or_default("disable"),
    Field::boolean("unsafeSsl"),
    Field::text("workloadIdentityResource").from(AUTH),
    Field::text("oauthTokenURI").from(AUTH),
    Field::list("scopes").or_named(&["scope"]).from(AUTH),
    Field::text("clientID").from(AUTH),
    Field::text("clientSecret").from(AUTH).secret(),
    Field::new("endpointParams", Kind::Query)
        .from(AUTH)
        .secret(),
];

/// Checks the combination of the fields. Replaces `protocol: auto`, a missing `mode`, and `queueLength` with the
/// `protocol`, `mode` and `value` that they stand for.
pub(super) fn check(settings: &mut Settings, errors: &mut Vec<FieldError>) {
    resolve_protocol(settings, errors);
    // A field that could not be parsed already has an error.
    let has_page_size = !errors.iter().any(|error| error.field == "pageSize");
    let has = |name: &str| !settings.text(name).is_empty();
    let mut refuse = |field: &str, value: &str, allowed: &str| {
        errors.push(FieldError::invalid(field, value, allowed))
    };
    let protocol = settings.text("protocol");
    if !matches!(settings.text("tls"), "enable" | "disable") {
        refuse("tls", "<redacted>", "it must be enable or disable");
    }
    if has("cert") != has("key") {
        refuse("cert and key", "<redacted>", "they must be given together");
    }
    if has_page_size && settings.integer("pageSize") < 1 {
        refuse(
            "pageSize",
            &settings.integer("pageSize").to_string(),
            "it must be a whole number of at least 1",
        );
    }
    if has("username") != has("password") {
        refuse(
            "username and password",
            "<redacted>",
            "they must be given together",
        );
    }
    if protocol == "amqp" {
        if has("workloadIdentityResource") {
            refuse(
                "workloadIdentityResource",
                "<redacted>",
                "it cannot be used with AMQP",
            );
        }
        for field in ["useRegex", "excludeUnacknowledged"]
            .iter()
            .filter(|field| settings.boolean(field))
        {
            refuse(field, "true", "it can be true only with the HTTP protocol");
        }
    }
    let oauth = ["oauthTokenURI", "clientID", "clientSecret"];
    if oauth.iter().any(|field| has(field)) {
        if !oauth.iter().all(|field| has(field)) {
            refuse(
                "oauthTokenURI, clientID and clientSecret",
                "<redacted>",
                "they must be given together",
            );
        }
        if protocol == "amqp" {
            refuse(
                "oauthTokenURI",
                "<redacted>",
                "OAuth works only with the HTTP protocol",
            );
        }
        if (has("username") && has("password")) || has("workloadIdentityResource") {
            refuse(
                "oauthTokenURI",
                "<redacted>",
                "OAuth cannot be used together with a user name or a workload identity",
            );
        }
    }
    resolve_mode(settings, errors);
}

/// Replaces the protocol `auto` with the one of the host's scheme.
fn resolve_protocol(settings: &mut Settings, errors: &mut Vec<FieldError>) {
    let protocol = settings.text("protocol");
    if !matches!(protocol, "amqp" | "http" | "auto") {
        let error = FieldError::invalid("protocol", protocol, "it must be auto, amqp or http");
        errors.push(settings.redact_error(error));
        return;
    }
    if protocol != "auto" || errors.iter().any(|error| error.field == "host") {
        return;
    }
    let detected = match scheme(settings.text("host")).as_deref() {
        Some("amqp" | "amqps") => "amqp",
        Some("http" | "https") => "http",
        _ => {
            let allowed = "it must be a URL whose scheme is amqp, amqps, http or https";
            errors.push(FieldError::invalid("host", "<redacted>", allowed));
            return;
        }
    };
    settings.replace("protocol", Value::Text(detected.to_owned()));
}

/// Returns the scheme of a URL in lower case, or `None` if it has no scheme or an invalid port.
fn scheme(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once(':')?;
    let well_formed = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
        && !url.contains(|c: char| c.is_ascii_control());
    let authority = rest.strip_prefix("//").unwrap_or_default();
    let authority = authority.split(['/', '?', '#']).next().unwrap_or_default();
    let server = authority.rsplit('@').next().unwrap_or_default();
    let after_host = server.rsplit(']').next().unwrap_or_default();
    let port = after_host.rsplit_once(':').map_or("", |(_, port)| port);
    (well_formed && port.bytes().all(|byte| byte.is_ascii_digit()))
        .then(|| scheme.to_ascii_lowercase())
}

/// Checks `mode` and `value`, and converts the older `queueLength` to them.
fn resolve_mode(settings: &mut Settings, errors: &mut Vec<FieldError>) {
    let (length, value, mode) = (
        settings.float("queueLength"),
        settings.float("value"),
        settings.text("mode").to_owned(),
    );
    let mut set = |value: f64| {
        settings.replace("mode", Value::Text("QueueLength".to_owned()));
        settings.replace("value", Value::Float(value));
    };
    if length == 0.0 && value == 0.0 && mode == UNKNOWN {
        return set(DEFAULT_LENGTH);
    }
    if length != 0.0 {
        if mode != UNKNOWN || value != 0.0 {
            errors.push(FieldError::invalid(
                "queueLength",
                length.to_string(),
                "it cannot be set together with mode or value; use those",
            ));
        }
        return set(length);
    }
    let allowed = || format!("it must be one of {}", Mode::NAMES.join(", "));
    if mode == UNKNOWN {
        errors.push(FieldError::missing("mode", allowed()));
        return;
    }
    if value == 0.0 && !errors.iter().any(|error| error.field == "value") {
        errors.push(FieldError::missing(
            "value",
            "it must be a number other than 0",
        ));
    }
    let amqp = settings.text("protocol") == "amqp";
    match Mode::from_name(&mode) {
        None => errors.push(FieldError::invalid("mode", mode, allowed())),
        Some(Mode::QueueLength) => {}
        Some(_) if amqp => errors.push(FieldError::invalid(
            "mode",
            mode,
            "with AMQP it must be QueueLength",
        )),
        Some(_) => {}
    }
    if amqp && !settings.duration("timeout").is_zero() {
        let timeout = format!("{:?}", settings.duration("timeout"));
        errors.push(FieldError::invalid(
            "timeout",
            timeout,
            "it can be set only with the HTTP protocol",
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{TriggerConfig, TriggerContext, build};

    #[test]
    fn a_page_size_that_is_not_a_number_has_one_error() {
        let mut config = TriggerConfig::new("rabbitmq", TriggerContext::default());
        for (key, value) in [
            ("host", "http://host"),
            ("queueName", "q"),
            ("pageSize", "many"),
        ] {
            config.metadata.insert(key.to_owned(), value.to_owned());
        }
        let error = build(&config).expect_err("refused").to_string();
        assert_eq!(error.matches("pageSize").count(), 1, "{error}");
    }

    #[test]
    fn the_scheme_of_a_valid_url_is_found() {
        for (url, expected) in [
            ("http://", Some("http")),
            ("HTTPS://user:p%40ss@host:15672/vhost", Some("https")),
            ("amqp://user:secret@[::1]:5672/%2F", Some("amqp")),
            ("something://", Some("something")),
            ("http://host:port/", None),
            ("host:5672", Some("host")),
            ("://host", None),
            ("host", None),
            ("", None),
        ] {
            assert_eq!(scheme(url).as_deref(), expected, "{url}");
        }
    }
}

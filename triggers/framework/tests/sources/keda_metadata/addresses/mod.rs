//! An address with which every poll must fail is reported when the trigger is built, so `neap lint` finds it.

use neap_triggers::testing::{example, poll};
use neap_triggers::{
    ConfigError, FieldError, PollError, TriggerConfig, TriggerContext, build, fields,
};

/// Returns the example of a type with another value, in the place where the example has the field.
fn with(example: &TriggerConfig, field: &str, value: &str) -> TriggerConfig {
    let mut config = example.clone();
    if config.auth_params.get(field).is_some() {
        config.auth_params.insert(field, value);
    } else {
        config.metadata.insert(field.to_owned(), value.to_owned());
    }
    config
}

/// Returns why the trigger is refused, or its only warning. A poll must fail with that same warning.
async fn fault(config: &TriggerConfig) -> FieldError {
    match build(config) {
        Ok(built) => {
            let [warning] = &built.warnings[..] else {
                panic!("not one warning: {built:?}");
            };
            let error = poll(&built).await.err();
            assert_eq!(error, Some(PollError::Config(warning.clone())));
            warning.clone()
        }
        Err(ConfigError::Fields { mut errors, .. }) => errors.remove(0),
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test]
async fn each_url_in_the_example_of_any_type_is_checked() {
    let context = TriggerContext::new(neap_drivers::all());
    let mut checked = 0;
    for name in context.trigger_types() {
        let example = example(&context, name);
        for field in fields(&example).expect(name).iter().map(|field| field.name) {
            let parameter = example.auth_params.get(field);
            let given = parameter.or(example.metadata.get(field).map(String::as_str));
            let is_url = given.is_some_and(|text| text.starts_with("http") && text.contains("://"));
            // KEDA requires this one, but Neap sends nothing to it.
            if !is_url || field == "IdentityEndpoint" {
                continue;
            }
            checked += 1;
            let is_secret = parameter.is_some() || field == "connectionString";
            for address in [
                "127.0.0.1:9090",
                "a.invalid:9090",
                "ftp://a.invalid",
                "http://a.invalid:port",
            ] {
                let config = with(&example, field, address);
                // This type adds a missing scheme.
                if name == "couchdb" && !address.contains("://") {
                    assert_eq!(build(&config).expect("valid").warnings, []);
                    continue;
                }
                let error = fault(&config).await;
                let shown = if is_secret { "<redacted>" } else { address };
                assert_eq!(error.field, field, "{name}");
                assert_eq!(error.value.as_deref(), Some(shown), "{name}");
                assert!(error.allowed.contains("https://host"), "{name}: {error}");
            }
        }
    }
    assert!(checked >= 28, "{checked}");
}

#[tokio::test]
async fn hosts_and_optional_urls_are_checked() {
    let context = TriggerContext::new(neap_drivers::all());
    let (url, host) = ("http://a.invalid:1", "a.invalid:1");
    for (name, field, address) in [
        ("activemq", "managementEndpoint", url),
        ("artemis-queue", "managementEndpoint", url),
        ("nats-jetstream", "natsServerMonitoringEndpoint", url),
        ("nsq", "nsqLookupdHTTPAddresses", url),
        ("aws-sqs-queue", "awsEndpoint", host),
        ("github-runner", "githubApiURL", host),
        ("openstack-swift", "swiftURL", host),
    ] {
        let error = fault(&with(&example(&context, name), field, address)).await;
        assert_eq!(error.field, field, "{name}");
        assert_eq!(error.value.as_deref(), Some(address), "{name}");
    }
}

#[tokio::test]
async fn an_address_with_a_login_or_a_query_is_not_shown() {
    let example = example(&TriggerContext::default(), "prometheus");
    for address in ["ann:s3cret@a.invalid", "a.invalid/?token=s3cret"] {
        let error = fault(&with(&example, "serverAddress", address)).await;
        assert_eq!(
            error.to_string(),
            "serverAddress: \"<redacted>\" is not allowed: it must be a URL such as http://host:port or https://host:port"
        );
    }
}

#[test]
fn one_usable_server_of_a_cluster_is_enough() {
    let example = example(&TriggerContext::new(neap_drivers::all()), "elasticsearch");
    let config = with(&example, "addresses", "a.invalid:1,http://b.invalid,");
    assert_eq!(build(&config).expect("valid").warnings, []);
}

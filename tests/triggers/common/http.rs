//! What all HTTP triggers inherit.

use neap_connect::{AddressFilter, TlsVersion, traffic};
use neap_triggers::PollError;
use neap_triggers::testing::polled;
use serde_json::{Value, json};

use crate::fakes::SECRET;
use crate::support::{AUTHORITY, Answer, Front, Relay, Trigger, World};

pub(crate) fn url(path: &str) -> String {
    format!("https://api.example.com/metrics/{path}")
}

pub(crate) fn metrics_api(world: &World, path: &str) -> Trigger {
    world.trigger(
        "metrics-api",
        json!({"url": url(path), "valueLocation": "data.result.0.value.1", "targetValue": 5}),
    )
}

/// Returns the logins of the fake, for a trigger with its URL in `field`.
pub(crate) async fn auth_modes(world: &World, field: &str) -> Value {
    let mutual = Relay::start(Front::MutualTls, world.fakes.address).await;
    json!({
        "basic": {field: url("basic"), "authModes": "basic", "@username": "neap", "@password": SECRET},
        "bearer": {field: url("bearer"), "authModes": "bearer", "@bearerToken": SECRET},
        "custom": {field: url("key"), "authModes": "custom", "@customAuthHeader": "x-api-key", "@customAuthValue": SECRET},
        "oauth": {
            field: url("oauth"), "authModes": "oauth",
            "@oauthTokenURI": "https://login.example.com", "@clientID": "neap", "@clientSecret": SECRET,
        },
        "tls": {
            field: format!("https://{}/metrics/open", mutual.address), "authModes": "tls",
            "@cert": AUTHORITY.client.cert, "@key": AUTHORITY.client.key,
        },
    })
}

#[tokio::test]
async fn a_server_in_trouble_gets_no_further_load() {
    let world = World::start().await;
    // Only the first poll repeats its request.
    for (path, requests) in [("502", 4), ("503", 4), ("501", 2), ("limited", 1)] {
        let trigger = metrics_api(&world, path);
        for _ in 0..2 {
            trigger.poll().await.unwrap_err();
        }
        assert_eq!(world.fakes.count(path), requests, "{path}");
    }
}

#[tokio::test]
async fn requests_are_recorded_with_a_standard_status() {
    let world = World::start().await;
    for (path, status) in [("open", 200), ("404", 404), ("587", 500)] {
        let (_, traffic) = traffic::record(metrics_api(&world, path).poll()).await;
        assert_eq!(
            Vec::from_iter(traffic.requests.iter().map(|request| request.status)),
            [Some(status)]
        );
    }
}

#[tokio::test]
async fn a_proxy_is_not_asked_for_local_addresses() {
    let mut world = World::start().await;
    world.config.settings.addresses = AddressFilter::default();
    for url in ["https://localhost/", "https://169.254.169.254/"] {
        metrics_api(&world, "open")
            .fails(json!({"url": url}), "loopback or link-local")
            .await;
    }
}

#[tokio::test]
async fn an_unknown_host_fails_in_the_step_dns() {
    let world = World::start().await;
    // No name server is asked for a label of this length.
    let url = format!("http://{}.invalid/", "a".repeat(64));
    let error = metrics_api(&world, "open")
        .with(json!({"url": url}))
        .poll()
        .await;
    assert!(
        matches!(error, Err(PollError::Unresolved { .. })),
        "{error:?}"
    );
}

#[tokio::test]
async fn the_minimum_version_of_tls_is_a_setting() {
    let mut world = World::start().await;
    world.config.settings.min_tls_version = TlsVersion::Tls13;
    let trigger = metrics_api(&world, "open");
    assert_eq!(trigger.value().await, 7.0);
    let only_tls12 = auth_modes(&world, "url").await["tls"].take();
    trigger.fails(only_tls12, "versions of TLS").await;
}

#[tokio::test]
async fn triggers_share_polls_only_with_the_same_credentials() {
    let trigger = metrics_api(&World::start().await, "open");
    let key = |fields| polled(&trigger.with(fields).built.lock()).query_key();
    assert_eq!(key(json!({})), key(json!({"targetValue": 50})));
    for name in ["@password", "@provider", "@allowedHosts", "valueLocation"] {
        assert_ne!(
            key(json!({})),
            key(json!({name: "api.example.com"})),
            "{name}"
        );
    }
    assert_ne!(
        key(json!({"aFromEnv": "A", "$A": 1})),
        key(json!({"aFromEnv": "A", "$A": 2}))
    );
}

#[tokio::test]
async fn slow_queries_outlast_the_default_timeout() {
    let mut world = World::start().await;
    world.config.settings.http_timeout = std::time::Duration::from_nanos(1);
    for name in [
        "arangodb",
        "azure-log-analytics",
        "couchdb",
        "elasticsearch",
        "gcp-pubsub",
        "huawei-cloudeye",
        "influxdb",
        "new-relic",
        "splunk",
    ] {
        assert_eq!(world.example(name).value().await, 7.0);
    }
}

#[tokio::test]
async fn queries_in_a_post_are_repeated_after_passing_faults() {
    let timeout = r#"{"errors":[{"extensions":{"errorClass":"TIMEOUT"}}]}"#;
    for (name, part, status, body, requests) in [
        ("aws-sqs-queue", "sqs.", 400, "RequestThrottled", 3),
        ("aws-sqs-queue", "sqs.", 400, "QueueDoesNotExist", 1),
        ("azure-log-analytics", "api.loganalytics", 504, "", 3),
        ("gcp-pubsub", ":query", 500, "", 3),
        ("new-relic", "graphql", 200, timeout, 3),
    ] {
        let world = World::start().await;
        world.fakes.replace(part, Answer { status, body });
        let error = world.example(name).poll().await.unwrap_err();
        assert_eq!(world.fakes.count(part), requests, "{name}: {error}");
    }
}

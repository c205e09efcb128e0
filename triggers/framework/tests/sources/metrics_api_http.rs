//! Tests of the `metrics-api` trigger with a fake HTTP server.

use crate::fake_http::FakeServer;
use neap_triggers::testing::{context, poll, polled, trigger};
use neap_triggers::{BuiltTrigger, PollError, TriggerContext};
use neap_units::MilliValue;

fn build_trigger(
    context: &TriggerContext,
    url: &str,
    more: &[(&str, &str)],
    auth: &[(&str, &str)],
) -> BuiltTrigger {
    let mut metadata = vec![
        ("url", url),
        ("valueLocation", "stats.waiting"),
        ("targetValue", "5"),
        ("activationTargetValue", "1.5"),
    ];
    metadata.extend(more);
    trigger(context, "metrics-api", &metadata, auth)
}

#[tokio::test]
async fn every_format_is_supported() {
    let fake = FakeServer::default();
    let url = format!("{}/metrics?a=b", fake.start().await);
    let context = context();
    for (format, body, location) in [
        ("json", r#"{"stats":{"waiting":"2500m"}}"#, "stats.waiting"),
        ("yaml", "stats:\n  waiting: 2.5\n", "stats.waiting"),
        (
            "prometheus",
            "waiting{queue=\"a\"} 2.5\n",
            "waiting{queue=\"a\"}",
        ),
    ] {
        fake.set_response(200, body);
        let metadata = [
            ("url", url.as_str()),
            ("valueLocation", location),
            ("targetValue", "5"),
            ("format", format),
        ];
        let reading = poll(&trigger(&context, "metrics-api", &metadata, &[]))
            .await
            .expect(format);
        assert_eq!(
            (reading.values, reading.active),
            (vec![MilliValue::new(2_500)], true),
            "{format}"
        );
        assert_eq!(fake.last_request().0, "/metrics?a=b");
    }
    fake.set_response(200, "{}");
    let error = poll(&build_trigger(&context, &url, &[], &[]))
        .await
        .expect_err("no value");
    assert!(
        matches!(&error, PollError::InvalidResponse { reason, .. } if reason.contains("stats.waiting")),
        "{error}"
    );
    fake.set_response(404, format!("no such page{}", " ".repeat(10_000)));
    let error = poll(&build_trigger(&context, &url, &[], &[]))
        .await
        .expect_err("404");
    assert!(
        matches!(&error, PollError::Refused { reason, .. } if reason == "status 404 Not Found"),
        "{error}"
    );
}

#[tokio::test]
async fn requests_contain_the_credentials() {
    let fake = FakeServer::default();
    let url = format!("{}/metrics?a=b&api_key=old", fake.start().await);
    fake.set_response(200, r#"{"stats":{"waiting":1}}"#);
    let context = context();
    let send_request = async |modes: &str, auth: &[(&str, &str)]| {
        let reading = poll(&build_trigger(
            &context,
            &url,
            &[("authModes", modes)],
            auth,
        ))
        .await
        .expect(modes);
        assert_eq!(
            (reading.values, reading.active),
            (vec![MilliValue::from_units(1)], false)
        );
        fake.last_request()
    };
    let (uri, headers) = send_request("apiKey", &[("apiKey", "k"), ("method", "header")]).await;
    assert_eq!(
        (uri.as_str(), headers["x-api-key"].as_str()),
        ("/metrics?a=b&api_key=old", "k")
    );
    let (_, headers) = send_request(
        "apiKey,basic",
        &[
            ("apiKey", "k"),
            ("keyParamName", "X-Own"),
            ("username", "u"),
            ("password", "p"),
        ],
    )
    .await;
    assert_eq!(
        (headers["x-own"].as_str(), headers["authorization"].as_str()),
        ("k", "Basic dTpw")
    );
    let (uri, headers) = send_request(
        "apiKey,bearer",
        &[("apiKey", "k&y"), ("method", "query"), ("token", "t")],
    )
    .await;
    assert_eq!(
        (uri.as_str(), headers["authorization"].as_str()),
        ("/metrics?a=b&api_key=k%26y", "Bearer t")
    );
}

#[test]
fn a_trigger_that_cannot_work_shares_no_polls_with_one_that_does() {
    let context = context();
    let key = |aggregate: &str| {
        let more = [("aggregateFromKubeServiceEndpoints", aggregate)];
        polled(&build_trigger(&context, "http://a", &more, &[])).query_key()
    };
    assert_eq!(key("false"), key("false"));
    assert_ne!(key("false"), key("true"), "the host is no Service");
}

#[test]
fn a_configuration_that_cannot_work_is_a_warning() {
    let context = context();
    let warning = |url: &str, more: &[(&str, &str)]| {
        build_trigger(&context, url, more, &[])
            .warnings
            .iter()
            .map(ToString::to_string)
            .collect::<String>()
    };
    assert!(warning("not a url", &[]).contains("must be a URL"));
    assert!(
        warning("http://a", &[("aggregateFromKubeServiceEndpoints", "true")])
            .contains("endpoints of a Service")
    );
    assert_eq!(warning("http://a", &[]), "");
}

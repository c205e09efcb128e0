//! Tests of the `rabbitmq` trigger with a fake HTTP server.

use crate::fake_http::FakeServer;
use neap_triggers::testing::{context, poll, polled, trigger};
use neap_triggers::{BuiltTrigger, PollError, TriggerContext};
use neap_units::MilliValue;

const QUEUE: &str = r#"{"messages":12,"messages_ready":7,"message_stats":{"publish_details":{"rate":3},"deliver_get_details":{"rate":2}}}"#;

fn build_trigger(
    context: &TriggerContext,
    host: &str,
    more: &[(&str, &str)],
    auth: &[(&str, &str)],
) -> BuiltTrigger {
    let mut metadata = vec![("queueName", "orders/new")];
    metadata.extend(more);
    let mut auth = auth.to_vec();
    auth.push(("host", host));
    trigger(context, "rabbitmq", &metadata, &auth)
}

#[tokio::test]
async fn the_virtual_host_and_the_queue_are_part_of_the_url() {
    let fake = FakeServer::default();
    let address = fake.start().await;
    fake.set_response(200, QUEUE);
    let context = context();
    let server = address.strip_prefix("http://").expect("scheme");
    for (host, more, uri) in [
        (
            format!("http://u:p%40@{server}/shop"),
            &[][..],
            "/api/queues/shop/orders%2Fnew",
        ),
        (
            format!("http://u:p%40@{server}/%2Fshop"),
            &[],
            "/api/queues/%2Fshop/orders%2Fnew",
        ),
        (
            format!("http://u:p%40@{server}"),
            &[],
            "/api/queues/%2F/orders%2Fnew",
        ),
        (
            format!("http://u:p%40@{server}/"),
            &[],
            "/api/queues/%2F/orders%2Fnew",
        ),
        (
            format!("http://u:p%40@{server}/behind/proxy/shop"),
            &[],
            "/behind/proxy/api/queues/shop/orders%2Fnew",
        ),
        (
            format!("http://u:p%40@{server}/shop"),
            &[("vhostName", "a/b")],
            "/api/queues/a%2Fb/orders%2Fnew",
        ),
    ] {
        let reading = poll(&build_trigger(&context, &host, more, &[]))
            .await
            .expect(&host);
        assert_eq!(
            (reading.values, reading.active),
            (vec![MilliValue::from_units(12)], true),
            "{host}"
        );
        let (requested, headers) = fake.last_request();
        assert_eq!(
            (requested.as_str(), headers["authorization"].as_str()),
            (uri, "Basic dTpwQA=="),
            "{host}"
        );
    }
    let credentials = [("username", "me"), ("password", "s3cret")];
    poll(&build_trigger(
        &context,
        &format!("http://u:p@{server}/shop"),
        &[],
        &credentials,
    ))
    .await
    .expect("separate credentials");
    assert_eq!(fake.last_request().1["authorization"], "Basic bWU6czNjcmV0");
}

#[tokio::test]
async fn every_mode_is_supported() {
    let fake = FakeServer::default();
    let host = fake.start().await;
    fake.set_response(200, QUEUE);
    let context = context();
    for (mode, more, thousandths) in [
        ("QueueLength", ("excludeUnacknowledged", "true"), 7_000),
        ("MessageRate", ("activationValue", "0"), 3_000),
        ("DeliverGetRate", ("activationValue", "0"), 2_000),
        ("PublishedToDeliveredRatio", ("activationValue", "0"), 1_500),
        (
            "ExpectedQueueConsumptionTime",
            ("activationValue", "0"),
            6_500,
        ),
    ] {
        let built = build_trigger(
            &context,
            &host,
            &[("mode", mode), ("value", "10"), more],
            &[],
        );
        assert_eq!(
            poll(&built).await.expect(mode).values,
            [MilliValue::new(thousandths)],
            "{mode}"
        );
    }
    fake.set_response(
        200,
        format!(r#"{{"page_count":1,"items":[{QUEUE},{QUEUE}]}}"#),
    );
    let regex = [("useRegex", "true"), ("pageSize", "50")];
    assert_eq!(
        poll(&build_trigger(&context, &host, &regex, &[]))
            .await
            .expect("two queues")
            .values,
        [MilliValue::from_units(24)]
    );
    assert_eq!(
        fake.last_request().0,
        "/api/queues/%2F?page=1&use_regex=true&pagination=false&name=orders%2Fnew&page_size=50"
    );
    fake.set_response(200, r#"{"page_count":0,"items":[]}"#);
    let no_match = poll(&build_trigger(&context, &host, &regex, &[])).await;
    assert!(no_match.expect("no queue").no_data);
    fake.set_response(200, format!(r#"{{"page_count":2,"items":[{QUEUE}]}}"#));
    let error = poll(&build_trigger(&context, &host, &regex, &[]))
        .await
        .expect_err("two pages");
    assert!(
        matches!(&error, PollError::InvalidResponse { reason, .. } if reason.contains("pageSize")),
        "{error}"
    );
    fake.set_response(200, r#"{"name":"orders/new"}"#);
    let error = poll(&build_trigger(&context, &host, &[], &[]))
        .await
        .expect_err("no count");
    assert!(
        matches!(&error, PollError::InvalidResponse { reason, .. } if reason.contains("no count of messages yet")),
        "{error}"
    );
    fake.set_response(404, r#"{"error":"Object Not Found"}"#);
    let error = poll(&build_trigger(&context, &host, &[], &[]))
        .await
        .expect_err("404");
    assert!(
        matches!(&error, PollError::Refused { reason, .. } if reason == "status 404 Not Found"),
        "{error}"
    );
}

#[tokio::test]
async fn a_token_is_cached_until_it_is_refused() {
    let (api, tokens) = (FakeServer::default(), FakeServer::default());
    let (host, token_url) = (api.start().await, tokens.start().await);
    api.set_response(200, QUEUE);
    tokens.set_response(200, r#"{"access_token":"t0ken","expires_in":3600}"#);
    let context = context();
    let auth = [
        ("oauthTokenURI", token_url.as_str()),
        ("clientID", "me"),
        ("clientSecret", "s3cret"),
        ("scopes", "read,write"),
    ];
    let built = build_trigger(&context, &host, &[], &auth);
    for _ in 0..3 {
        poll(&built).await.expect("a value");
        assert_eq!(api.last_request().1["authorization"], "Bearer t0ken");
    }
    assert_eq!(tokens.request_count(), 1, "the token is cached");
    assert_eq!(
        tokens.last_request().1["authorization"],
        "Basic bWU6czNjcmV0"
    );
    api.set_response(401, "expired");
    poll(&built).await.expect_err("refused");
    api.set_response(200, QUEUE);
    poll(&built).await.expect("with a new token");
    assert_eq!(tokens.request_count(), 2);
    assert!(!format!("{built:?}").contains("s3cret"), "{built:?}");
    tokens.set_response(401, "unknown client");
    let error = poll(&build_trigger(&context, &host, &[], &auth))
        .await
        .expect_err("no token")
        .to_string();
    assert!(
        error.starts_with("login: the OAuth token endpoint refused the login: status 401"),
        "the error names the server that refused: {error}"
    );
}

#[test]
fn triggers_with_different_errors_share_no_polls() {
    let context = context();
    let key = |host: &str, more: &[(&str, &str)]| {
        polled(&build_trigger(&context, host, more, &[])).query_key()
    };
    let wrong_scheme = key("http://host", &[("protocol", "amqp")]);
    let unknown_operation = key("http://host", &[("useRegex", "true"), ("operation", "min")]);
    assert_ne!(wrong_scheme, unknown_operation);
}

#[test]
fn a_configuration_that_cannot_work_is_a_warning() {
    let context = context();
    let warning = |host: &str, more: &[(&str, &str)]| {
        build_trigger(&context, host, more, &[])
            .warnings
            .iter()
            .map(ToString::to_string)
            .collect::<String>()
    };
    let amqp = warning("http://u:s3cret@host/v", &[("protocol", "amqp")]);
    assert!(
        amqp.contains("amqp or amqps") && !amqp.contains("s3cret"),
        "{amqp}"
    );
    assert!(warning("amqp://u:s3cret@host/v", &[("protocol", "http")]).contains("http or https"));
    assert!(
        warning("http://host", &[("useRegex", "true"), ("operation", "min")])
            .contains("sum, avg, max")
    );
    assert_eq!(warning("http://host", &[]), "");
}

#[tokio::test]
async fn among_other_queues_a_new_one_is_skipped_but_not_one_that_is_down() {
    let fake = FakeServer::default();
    let built = build_trigger(
        &context(),
        &fake.start().await,
        &[("useRegex", "true")],
        &[],
    );
    for (items, expected) in [
        ([QUEUE, "{}"], Some(12.0)),
        ([QUEUE, r#"{"state":"down"}"#], None),
        (["{}", "{}"], None),
    ] {
        fake.set_response(200, format!(r#"{{"items":[{}]}}"#, items.join(",")));
        assert_eq!(
            poll(&built)
                .await
                .ok()
                .map(|reading| reading.values[0].as_f64()),
            expected,
            "{items:?}"
        );
    }
}

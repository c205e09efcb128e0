//! Tests of the `postgresql` trigger with a real server.

use std::time::Duration;

use neap_driver_sql::testing;
use neap_driver_sql::testing::postgres::{PASSWORD, Postgres};
use neap_triggers::testing::{free_port, host, poll, poll_within, polled, trigger};
use neap_triggers::{BuiltTrigger, PollError, TriggerContext};
use neap_units::MilliValue;

fn trigger_from_fields(
    context: &TriggerContext,
    server: &Postgres,
    query: &str,
    password: &str,
) -> BuiltTrigger {
    let (host, port) = (host().to_string(), server.port.to_string());
    let metadata = [
        ("host", host.as_str()),
        ("port", port.as_str()),
        ("userName", "neap"),
        ("dbName", "postgres"),
        ("sslmode", "disable"),
        ("query", query),
        ("targetQueryValue", "5"),
        ("activationTargetQueryValue", "2.5"),
    ];
    trigger(context, "postgresql", &metadata, &[("password", password)])
}

fn trigger_from_string(context: &TriggerContext, query: &str, text: &str) -> BuiltTrigger {
    trigger(
        context,
        "postgresql",
        &[("query", query), ("targetQueryValue", "5")],
        &[("connection", text)],
    )
}

#[tokio::test]
#[ignore = "needs postgresql: tests/run unit"]
async fn polls_of_a_real_postgresql_return_its_numbers() {
    let server = Postgres::start().await;
    server.run("CREATE TABLE task (id serial, state text); INSERT INTO task (state) VALUES ('new'), ('new'), ('new'), ('done')").await;
    let context = testing::context();
    let waiting = trigger_from_fields(
        &context,
        &server,
        "SELECT count(*) FROM task WHERE state = 'new'",
        PASSWORD,
    );
    let reading = poll(&waiting).await.expect("three");
    assert_eq!(
        (reading.values, reading.active),
        (vec![MilliValue::from_units(3)], true)
    );
    for (query, thousandths) in [
        ("SELECT 2.5", 2_500),
        ("SELECT 1.25e3::float8, 'other'", 1_250_000),
        ("SELECT '7'::text", 7_000),
        ("SELECT -3::bigint;", 0),
        ("SELECT id FROM task ORDER BY id", 1_000),
    ] {
        let reading = poll(&trigger_from_fields(&context, &server, query, PASSWORD))
            .await
            .expect(query);
        assert_eq!(reading.values, [MilliValue::new(thousandths)], "{query}");
    }
    all_forms_of_the_connection_string_are_supported(&context, &server).await;
    connections_use_tls_if_asked(&context, &server).await;
    errors_name_the_reason(&context, &server).await;
    let many: Vec<BuiltTrigger> = (0..8)
        .map(|_| {
            trigger_from_fields(
                &context,
                &server,
                "SELECT count(*) FROM task, pg_sleep(0.05)",
                PASSWORD,
            )
        })
        .collect();
    assert!(
        futures::future::join_all(many.iter().map(poll))
            .await
            .iter()
            .all(Result::is_ok)
    );
    assert_eq!(polled(&many[0]).query_key(), polled(&many[1]).query_key());
    let clients = trigger_from_fields(
        &context,
        &server,
        "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'",
        PASSWORD,
    );
    let count = poll(&clients).await.expect("count").values[0];
    assert!(
        count <= MilliValue::from_units(6),
        "{count} connections, two for each of three connection texts"
    );
    // The server closes every idle connection. The next poll opens a new one.
    server.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND usename = 'neap'").await;
    assert_eq!(
        poll(&waiting)
            .await
            .expect("after the connection was closed")
            .values,
        [MilliValue::from_units(3)]
    );
}

async fn all_forms_of_the_connection_string_are_supported(
    context: &TriggerContext,
    server: &Postgres,
) {
    let (host, dead) = (host(), free_port());
    let url = format!(
        "postgres://neap:s3cret%2F%40%3A%20%27%5C@{host}:{dead},{host}:{}/postgres?sslmode=disable&target_session_attrs=read-write&my.own=41",
        server.port
    );
    let reading = poll(&trigger_from_string(
        context,
        "SELECT current_setting('my.own')::int + 1",
        &url,
    ))
    .await
    .expect("the second server responds");
    assert_eq!(reading.values, [MilliValue::from_units(42)]);
    let socket = server.socket_directory().display();
    let text = format!(
        r"host={socket} port={} user=neap dbname=postgres password='s3cret/@: \'\\'",
        server.port
    );
    assert_eq!(
        poll(&trigger_from_string(context, "SELECT 1", &text))
            .await
            .expect("socket")
            .values,
        [MilliValue::from_units(1)]
    );
    let standby = format!("{text} target_session_attrs=standby");
    let error = poll(&trigger_from_string(context, "SELECT 1", &standby))
        .await
        .expect_err("it is not a standby");
    assert!(
        error.to_string().contains("target_session_attrs"),
        "{error}"
    );
}

async fn connections_use_tls_if_asked(context: &TriggerContext, server: &Postgres) {
    let encrypted = "SELECT count(*) FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl";
    let (host, port) = (host(), server.port);
    let trigger_with = |mode: &str| {
        let text = format!(
            r"host={host} port={port} user=neap dbname=postgres password='s3cret/@: \'\\' sslmode={mode}"
        );
        trigger_from_string(context, encrypted, &text)
    };
    for (mode, count) in [("disable", 0), ("prefer", 1), ("require", 1)] {
        let reading = poll(&trigger_with(mode)).await.expect(mode);
        assert_eq!(reading.values, [MilliValue::from_units(count)], "{mode}");
    }
    for mode in ["verify-ca", "verify-full"] {
        let error = poll(&trigger_with(mode)).await.expect_err(mode).to_string();
        assert!(error.contains("CA of its certificate"), "{error}");
    }
}

async fn errors_name_the_reason(context: &TriggerContext, server: &Postgres) {
    for (query, part) in [
        ("SELECT NULL", "NULL"),
        ("SELECT id FROM task WHERE id = 999", "no rows"),
        ("SELECT state FROM task WHERE id = 4", "not a number"),
        ("SELECT", "no columns"),
    ] {
        let error = poll(&trigger_from_fields(context, server, query, PASSWORD))
            .await
            .expect_err(query);
        assert!(
            matches!(&error, PollError::InvalidResponse { source_name: "postgresql", reason } if reason.contains(part)),
            "{query}: {error}"
        );
    }
    let error = poll(&trigger_from_fields(
        context,
        server,
        "SELECT x FROM nowhere",
        PASSWORD,
    ))
    .await
    .expect_err("no table");
    assert!(
        matches!(&error, PollError::Refused { reason, .. } if reason == "error, SQLSTATE 42P01"),
        "{error}"
    );
    let error = poll(&trigger_from_fields(context, server, "SELECT 1", "wr0ng"))
        .await
        .expect_err("wrong password");
    assert!(
        matches!(&error, PollError::Login { reason, .. } if reason == "error, SQLSTATE 28P01"),
        "{error}"
    );
    assert!(!error.to_string().contains("wr0ng"), "{error}");
    let slow = trigger_from_fields(
        context,
        server,
        "SELECT count(*) FROM pg_sleep(30)",
        PASSWORD,
    );
    let error = poll_within(&slow, Duration::from_millis(300))
        .await
        .expect_err("slow");
    assert!(matches!(error, PollError::Timeout { .. }), "{error}");
    poll(&trigger_from_fields(context, server, "SELECT 1", PASSWORD))
        .await
        .expect("the next poll is not delayed");
    let error = poll(&trigger_from_string(
        context,
        "SELECT 1",
        "host=h user=u sslmode=required password=s3cret",
    ))
    .await
    .expect_err("no such mode");
    assert!(
        matches!(&error, PollError::Config(fault) if fault.allowed.contains("sslmode")),
        "{error}"
    );
    assert!(!error.to_string().contains("s3cret"), "{error}");
}

#[tokio::test]
#[ignore = "needs postgresql: tests/run unit"]
async fn a_failed_transaction_does_not_fail_later_polls() {
    let (server, context) = (Postgres::start().await, testing::context());
    let [failing, working] = ["BEGIN; SELECT 1 / 0; COMMIT", "SELECT 1"]
        .map(|query| trigger_from_fields(&context, &server, query, PASSWORD));
    poll(&failing).await.expect_err("a division by zero");
    assert_eq!(
        poll(&working).await.expect("one").values,
        [MilliValue::from_units(1)]
    );
}

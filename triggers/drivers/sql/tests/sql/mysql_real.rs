//! Tests of the `mysql` trigger with real servers of MariaDB and MySQL.

use std::time::Duration;

use neap_driver_sql::testing;
use neap_driver_sql::testing::mariadb::MariaDb;
use neap_triggers::testing::{host, poll, poll_within, polled, trigger};
use neap_triggers::{BuiltTrigger, PollError, TriggerContext};
use neap_units::MilliValue;

const QUERY: &str = "SELECT COUNT(*) FROM test;";

fn trigger_from_string(
    context: &TriggerContext,
    database: &MariaDb,
    query: &str,
    rest: &str,
) -> BuiltTrigger {
    let text = format!(
        "neap:s3cret/@:x@tcp({}:{})/test_db{rest}",
        host(),
        database.port
    );
    trigger(
        context,
        "mysql",
        &[
            ("query", query),
            ("queryValue", "4"),
            ("activationQueryValue", "3"),
        ],
        &[("connectionString", &text)],
    )
}

fn trigger_from_fields(
    context: &TriggerContext,
    database: &MariaDb,
    query: &str,
    password: &str,
) -> BuiltTrigger {
    let (host, port) = (host().to_string(), database.port.to_string());
    let metadata = [
        ("host", host.as_str()),
        ("port", &port),
        ("username", "neap"),
        ("dbName", "test_db"),
        ("query", query),
        ("queryValue", "4"),
    ];
    trigger(context, "mysql", &metadata, &[("password", password)])
}

#[tokio::test]
#[ignore = "needs mariadbd: tests/run unit"]
async fn polls_of_a_real_mariadb_return_its_numbers() {
    let mut database = MariaDb::start().await;
    database
        .run(
            "CREATE DATABASE test_db; CREATE USER neap IDENTIFIED BY 's3cret/@:x'; GRANT ALL ON test_db.* TO neap; \
             CREATE TABLE test_db.test (id INT AUTO_INCREMENT PRIMARY KEY); INSERT INTO test_db.test () VALUES (), (), ();",
        )
        .await;
    let context = testing::context();
    rows_are_counted(&context, &database).await;
    all_numeric_types_are_supported(&context, &database).await;
    connections_use_tls_if_asked(&context, &database).await;
    errors_name_the_reason(&context, &database).await;
    at_most_two_connections_are_open(&context, &database).await;
    closed_connections_are_replaced(&context, &mut database).await;
}

#[tokio::test]
#[ignore = "needs NEAP_MYSQLD: tests/run unit"]
async fn all_logins_of_mysql_are_supported() {
    let database = MariaDb::start_mysql().await;
    database
        .run(
            "CREATE DATABASE test_db; CREATE USER neap IDENTIFIED WITH caching_sha2_password BY 's3cret/@:x'; \
             CREATE USER old IDENTIFIED WITH sha256_password BY 's3cret/@:x'; \
             CREATE USER open IDENTIFIED BY ''; GRANT ALL ON test_db.* TO neap, old, open;",
        )
        .await;
    let context = testing::context();
    let poll_as = async |login: &str, mode: &str| {
        let (host, port) = (host(), database.port);
        let text = format!("{login}@tcp({host}:{port})/test_db?tls={mode}");
        let metadata = [("query", "SELECT 3"), ("queryValue", "4")];
        let built = trigger(&context, "mysql", &metadata, &[("connectionString", &text)]);
        poll(&built).await
    };
    // The server caches a password after the first login, and needs less for the next.
    for login in [
        "neap:s3cret/@:x",
        "neap:s3cret/@:x",
        "old:s3cret/@:x",
        "open",
    ] {
        for mode in ["false", "skip-verify"] {
            let reading = poll_as(login, mode).await;
            let values = reading
                .unwrap_or_else(|error| panic!("{login} {mode}: {error}"))
                .values;
            assert_eq!(values, [MilliValue::from_units(3)]);
        }
    }
    database.run("FLUSH PRIVILEGES").await;
    poll_as("neap:s3cret/@:x", "skip-verify")
        .await
        .expect("the password itself, encrypted by TLS");
    for mode in ["false", "skip-verify"] {
        let error = poll_as("neap:wr0ng", mode)
            .await
            .expect_err("wrong password");
        assert!(matches!(error, PollError::Login { .. }), "{error}");
    }
}

#[test]
fn triggers_with_different_errors_share_no_polls() {
    let context = testing::context();
    let key = |host: &str| {
        let metadata = [("query", QUERY), ("queryValue", "1"), ("host", host)];
        polled(&trigger(&context, "mysql", &metadata, &[])).query_key()
    };
    let (no_host, no_port) = (key(""), key("db"));
    assert_ne!(no_host, no_port);
}

#[test]
fn metric_names_contain_no_credentials() {
    let context = testing::context();
    for (text, name) in [
        ("neap:s3cret@tcp(db:3306)/orders", "s0-mysql-orders"),
        ("neap:s3cret@tcp(db:3306)", "s0-mysql-"),
        ("neap:s3/cret@tcp(db:3306)", "s0-mysql-"),
    ] {
        let metadata = [("query", QUERY), ("queryValue", "1")];
        let built = trigger(&context, "mysql", &metadata, &[("connectionString", text)]);
        assert_eq!(built.metrics[0].name, name, "{text}");
    }
}

async fn rows_are_counted(context: &TriggerContext, database: &MariaDb) {
    let counting = trigger_from_string(context, database, QUERY, "");
    let reading = poll(&counting).await.expect("three rows");
    assert_eq!(reading.values, [MilliValue::from_units(3)]);
    assert!(!reading.active, "3 is not above 3");
    database
        .run("INSERT INTO test_db.test () VALUES (), (), (), (), ()")
        .await;
    let reading = poll(&counting).await.expect("eight rows");
    assert_eq!(
        (reading.values, reading.active),
        (vec![MilliValue::from_units(8)], true)
    );
    let reading = poll(&trigger_from_fields(context, database, QUERY, "s3cret/@:x"))
        .await
        .expect("by parts");
    assert_eq!(reading.values, [MilliValue::from_units(8)]);
    let socket = database.socket().display().to_string();
    let text = format!("root@unix({socket})/test_db");
    let by_socket = trigger(
        context,
        "mysql",
        &[("query", QUERY), ("queryValue", "4")],
        &[("connectionString", &text)],
    );
    assert_eq!(
        poll(&by_socket).await.expect("by socket").values,
        [MilliValue::from_units(8)]
    );
}

async fn all_numeric_types_are_supported(context: &TriggerContext, database: &MariaDb) {
    for (query, thousandths) in [
        ("SELECT 2.5", 2_500),
        ("SELECT CAST(7 AS UNSIGNED), 'other column'", 7_000),
        ("SELECT 1.25e3", 1_250_000),
        ("SELECT '12.0004'", 12_000),
        ("SELECT -4", 0),
        ("SELECT id FROM test ORDER BY id", 1_000),
        ("SELECT @@sql_mode = ''", 0),
    ] {
        let reading = poll(&trigger_from_string(context, database, query, ""))
            .await
            .expect(query);
        assert_eq!(reading.values, [MilliValue::new(thousandths)], "{query}");
    }
    let reading = poll(&trigger_from_string(
        context,
        database,
        "SELECT LENGTH(@@sql_mode)",
        "?sql_mode=%27%27&parseTime=true",
    ))
    .await;
    assert_eq!(
        reading.expect("a variable of the session").values,
        [MilliValue::ZERO]
    );
}

async fn connections_use_tls_if_asked(context: &TriggerContext, database: &MariaDb) {
    let encrypted = "SELECT LENGTH(variable_value) > 0 FROM information_schema.session_status WHERE variable_name = 'Ssl_cipher'";
    for (mode, count) in [("false", 0), ("preferred", 1), ("skip-verify", 1)] {
        let rest = format!("?tls={mode}");
        let reading = poll(&trigger_from_string(context, database, encrypted, &rest)).await;
        let values = reading.expect(mode).values;
        assert_eq!(values, [MilliValue::from_units(count)], "{mode}");
    }
    let error = poll(&trigger_from_string(
        context,
        database,
        encrypted,
        "?tls=true",
    ))
    .await
    .expect_err("unknown authority")
    .to_string();
    assert!(error.contains("CA of its certificate"), "{error}");
}

async fn errors_name_the_reason(context: &TriggerContext, database: &MariaDb) {
    for (query, part) in [
        ("SELECT NULL", "NULL"),
        ("SELECT id FROM test WHERE id = 999", "no rows"),
        ("SELECT 'many'", "not a number"),
        ("DO 1", "no rows"),
    ] {
        let error = poll(&trigger_from_string(context, database, query, ""))
            .await
            .expect_err(query);
        assert!(
            matches!(&error, PollError::InvalidResponse { source_name: "mysql", reason } if reason.contains(part)),
            "{query}: {error}"
        );
    }
    let error = poll(&trigger_from_string(
        context,
        database,
        "SELECT x FROM nowhere",
        "",
    ))
    .await
    .expect_err("no table");
    assert!(
        matches!(&error, PollError::Refused { reason, .. } if reason == "error 1146, SQLSTATE 42S02"),
        "{error}"
    );
    let error = poll(&trigger_from_fields(context, database, QUERY, "wr0ng"))
        .await
        .expect_err("wrong password");
    assert!(
        matches!(&error, PollError::Login { reason, .. } if reason == "error 1045, SQLSTATE 28000"),
        "{error}"
    );
    assert!(!error.to_string().contains("wr0ng"), "{error}");
    let slow = trigger_from_string(context, database, "SELECT SLEEP(30)", "");
    let error = poll_within(&slow, Duration::from_millis(300))
        .await
        .expect_err("slow");
    assert!(matches!(error, PollError::Timeout { .. }), "{error}");
    poll(&trigger_from_string(context, database, QUERY, ""))
        .await
        .expect("the next poll is not delayed");
    let error = poll(&trigger(
        context,
        "mysql",
        &[("query", QUERY), ("queryValue", "1")],
        &[],
    ))
    .await
    .expect_err("no host");
    assert!(
        matches!(&error, PollError::Config(fault) if fault.field == "host"),
        "{error}"
    );
}

async fn at_most_two_connections_are_open(context: &TriggerContext, database: &MariaDb) {
    let triggers: Vec<BuiltTrigger> = (0..12)
        .map(|_| {
            trigger_from_string(
                context,
                database,
                "SELECT COUNT(*), SLEEP(0.05) FROM test",
                "",
            )
        })
        .collect();
    let readings = futures::future::join_all(triggers.iter().map(poll)).await;
    assert!(readings.iter().all(Result::is_ok), "{readings:?}");
    let connected = trigger_from_string(
        context,
        database,
        "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'neap' AND info IS NULL",
        "",
    );
    let value = poll(&connected).await.expect("process list").values[0];
    assert!(
        value <= MilliValue::from_units(2),
        "{value} connections of one pool"
    );
    assert_eq!(
        polled(&triggers[0]).query_key(),
        polled(&triggers[1]).query_key()
    );
    assert_ne!(
        polled(&triggers[0]).query_key(),
        polled(&connected).query_key()
    );
}

async fn closed_connections_are_replaced(context: &TriggerContext, database: &mut MariaDb) {
    let counting = trigger_from_string(context, database, QUERY, "");
    poll(&counting).await.expect("before");
    database.kill();
    let error = poll(&counting).await.expect_err("no server");
    assert!(matches!(&error, PollError::Unreachable { .. }), "{error}");
    assert!(
        error.to_string().contains("refused"),
        "the error has the reason: {error}"
    );
    database.restart().await;
    assert_eq!(
        poll(&counting).await.expect("after").values,
        [MilliValue::from_units(8)]
    );
    // The server closes every idle connection. The next poll opens a new one.
    database
        .run("SET @own = CONNECTION_ID(); KILL USER neap;")
        .await;
    assert_eq!(
        poll(&counting).await.expect("after KILL").values,
        [MilliValue::from_units(8)]
    );
}

#[tokio::test]
#[ignore = "needs mariadbd: tests/run unit"]
async fn polls_without_autocommit_see_new_rows() {
    let database = MariaDb::start().await;
    database
        .run(
            "CREATE DATABASE test_db; CREATE USER neap IDENTIFIED BY 's3cret/@:x'; GRANT ALL ON test_db.* TO neap; \
             CREATE TABLE test_db.test (id INT)",
        )
        .await;
    let built = trigger_from_string(&testing::context(), &database, QUERY, "?autocommit=0");
    for rows in 1..=2 {
        database.run("INSERT INTO test_db.test VALUES (1)").await;
        assert_eq!(
            poll(&built).await.expect("rows").values,
            [MilliValue::from_units(rows)]
        );
    }
}

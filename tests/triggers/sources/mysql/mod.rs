//! Neap against the real MySQL and MariaDB.

use neap_driver_sql::testing::mariadb;
use neap_triggers::testing::host;
use serde_json::json;

use crate::support::{Front, Relay, Row, Trigger, World, round_robin};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_mariadb() {
    let (world, server) = (World::start().await, mariadb::MariaDb::start().await);
    server.run("CREATE USER neap IDENTIFIED BY 's3cret'").await;
    server.run("INSTALL SONAME 'auth_ed25519'; CREATE USER ed IDENTIFIED VIA ed25519 USING PASSWORD('s3cret')").await;
    let relay = Relay::start(Front::Plain, (host(), server.port).into()).await;
    let trigger = select_seven(&world, relay.address.port());
    let connection = |tls| json!({"@connectionString": format!("neap:s3cret@tcp({})/?tls={tls}", relay.address)});
    trigger.fails(connection("true"), "TLS: ").await;
    Row {
        peer: "real MariaDB",
        trigger: &trigger,
        relay: &relay,
        value: 7.0,
        inactive: json!({"activationQueryValue": 7}),
        logins: json!({"fields": {}, "connection string": connection("false"), "ed25519": {"username": "ed"}}),
        wrong_login: json!({"@password": "wrong"}),
        tls: connection("skip-verify"),
    }
    .check()
    .await;
    check_cancellation(&server, &trigger).await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_mysql() {
    let (world, server) = (World::start().await, mariadb::MariaDb::start_mysql().await);
    server.run("CREATE USER neap IDENTIFIED BY 's3cret', near IDENTIFIED BY 's3cret', secure IDENTIFIED BY 's3cret'").await;
    server
        .run("CREATE USER old IDENTIFIED WITH sha256_password BY 's3cret'")
        .await;
    let relay = Relay::start(Front::Plain, (host(), server.port).into()).await;
    let trigger = select_seven(&world, relay.address.port());
    // Each has a user of its own, because only a first login needs the password itself.
    let socket = format!("near:s3cret@unix({})/", server.socket().display());
    let tls = format!("secure:s3cret@tcp({})/?tls=skip-verify", relay.address);
    Row {
        peer: "real MySQL",
        logins: json!({"caching_sha2": {}, "sha256": {"username": "old"}, "socket": {"@connectionString": socket}}),
        tls: json!({"@connectionString": tls}),
        ..Row::new(&trigger, &relay, "activationQueryValue", "@password")
    }
    .check()
    .await;
    check_cancellation(&server, &trigger).await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn only_the_server_that_runs_a_query_gets_its_kill() {
    let (server, other) = (
        mariadb::MariaDb::start().await,
        mariadb::MariaDb::start().await,
    );
    for server in [&server, &other] {
        server
            .run("CREATE USER neap IDENTIFIED BY 's3cret'; GRANT PROCESS ON *.* TO neap")
            .await;
    }
    // One of these has the same ID as the blocked session.
    let mut bystanders = Vec::new();
    for _ in 0..30 {
        bystanders.push(other.hold("DO 1").await);
    }
    let _lock = server.hold(LOCK).await;
    let world = World::start().await;
    let waiting = select_seven(&world, server.port).with(json!({"query": WAITING}));
    let port = round_robin([server.port, other.port]).await;
    waiting
        .with(json!({"query": BLOCKED, "port": port}))
        .leaves_no_query(&waiting)
        .await;
    let kills = "SELECT variable_value FROM global_status WHERE variable_name = 'COM_KILL'";
    waiting
        .reads(json!({"query": kills, "port": other.port}), 0.0)
        .await;
}

/// Locks a row. While it waits for that, a server does not notice that its client is gone.
const LOCK: &str = "CREATE DATABASE shop; GRANT ALL ON shop.* TO neap; CREATE TABLE shop.jobs (id INT PRIMARY KEY);
    SET GLOBAL innodb_lock_wait_timeout = 3600; BEGIN; INSERT INTO shop.jobs VALUES (1)";
const BLOCKED: &str = "SELECT id FROM shop.jobs FOR UPDATE";
const WAITING: &str = "SELECT COUNT(*) FROM processlist WHERE info LIKE 'SELECT id FROM shop%'";

async fn check_cancellation(server: &mariadb::MariaDb, trigger: &Trigger) {
    let _lock = server.hold(LOCK).await;
    let blocked = trigger.with(json!({"query": BLOCKED, "port": server.port}));
    blocked
        .collects_no_queries(&trigger.with(json!({"query": WAITING})))
        .await;
}

fn select_seven(world: &World, port: u16) -> Trigger {
    let fields = json!({
        "query": "SELECT 7", "queryValue": 5, "host": host(), "port": port,
        "dbName": "information_schema", "username": "neap", "@password": "s3cret",
    });
    world.trigger("mysql", fields)
}

//! PgBouncer in transaction mode, and the cancellation of queries with and without it.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use neap_driver_sql::testing::postgres::Postgres;
use neap_triggers::testing::{host, program};
use serde_json::json;

use crate::support::{Front, Relay, Row, Trigger, World, round_robin, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_pgbouncer() {
    let (world, server) = (World::start().await, Postgres::start().await);
    server.run("CREATE USER reader PASSWORD 's3cret'").await;
    let (address, folder) = (unused_address(), server.socket_directory());
    let (host, port, backend) = (host(), address.port(), server.port);
    let config = format!(
        "[databases]
        postgres = host={host} port={backend}
        [pgbouncer]
        listen_addr = {host}
        listen_port = {port}
        unix_socket_dir =
        pool_mode = transaction
        auth_type = scram-sha-256
        auth_file = users
        client_tls_sslmode = allow
        client_tls_ca_file = ca
        client_tls_cert_file = cert
        client_tls_key_file = key"
    );
    std::fs::write(folder.join("pgbouncer.ini"), config).unwrap();
    std::fs::write(folder.join("users"), "\"reader\" \"s3cret\"\n").unwrap();
    let mut command = Command::new(program(&["pgbouncer"]).unwrap());
    // It refuses to run as root.
    command
        .arg("pgbouncer.ini")
        .current_dir(folder)
        .uid(folder.metadata().unwrap().uid());
    let _pooler = start(&mut command, address).await;
    let relay = Relay::start(Front::Plain, address).await;
    let fields = json!({
        "query": "SELECT 7", "targetQueryValue": 5, "host": host, "port": relay.address.port(),
        "dbName": "postgres", "sslmode": "disable", "userName": "reader", "@password": "s3cret",
    });
    let trigger = world.trigger("postgresql", fields);
    let in_tokyo = json!({
        "@connection": format!("postgres://reader:s3cret@{address}/postgres?TimeZone=Asia/Tokyo"),
        "query": "SELECT extract(timezone_hour FROM now())",
    });
    trigger.reads(in_tokyo, 9.0).await;
    Row {
        peer: "real PgBouncer",
        tls: json!({"sslmode": "require"}),
        ..Row::new(&trigger, &relay, "activationTargetQueryValue", "@password")
    }
    .check()
    .await;
    check_cancellation(&server, port, &trigger).await;
}

async fn check_cancellation(server: &Postgres, pooler: u16, trigger: &Trigger) {
    server
        .run("CREATE TABLE jobs (id int); GRANT SELECT ON jobs TO reader")
        .await;
    let _lock = server.hold("BEGIN; LOCK TABLE jobs").await;
    let waiting = trigger.with(json!({"query": "SELECT count(*) FROM pg_locks WHERE NOT granted"}));
    let blocked = |port, mode| {
        trigger.with(json!({"query": "SELECT count(*) FROM jobs", "port": port, "sslmode": mode}))
    };
    for port in [server.port, pooler] {
        blocked(port, "disable").collects_no_queries(&waiting).await;
        blocked(port, "require").leaves_no_query(&waiting).await;
    }
    // The first request reaches the pooler, which does not know the key.
    let balancer = round_robin([server.port, pooler]).await;
    blocked(balancer, "disable").leaves_no_query(&waiting).await;
}

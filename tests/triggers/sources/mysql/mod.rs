//! Neap against the real MySQL.

use neap_driver_sql::testing::mariadb;
use neap_triggers::testing::host;
use serde_json::json;

use crate::support::{Front, Relay, Row, World};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_mariadb() {
    let (world, server) = (World::start().await, mariadb::MariaDb::start().await);
    server.run("CREATE USER neap IDENTIFIED BY 's3cret'").await;
    server.run("INSTALL SONAME 'auth_ed25519'; CREATE USER ed IDENTIFIED VIA ed25519 USING PASSWORD('s3cret')").await;
    let relay = Relay::start(Front::Plain, (host(), server.port).into()).await;
    let fields = json!({
        "query": "SELECT 7", "queryValue": 5, "host": host(), "port": relay.address.port(),
        "dbName": "information_schema", "username": "neap", "@password": "s3cret",
    });
    let trigger = world.trigger("mysql", fields);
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
}

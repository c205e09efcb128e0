//! Neap against the real PostgreSQL.

mod pgbouncer;

use neap_driver_sql::testing::postgres;
use neap_triggers::testing::{Authority, host};
use serde_json::json;

use crate::support::{Front, Relay, Row, Trigger, World};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_postgresql() {
    let world = World::start().await.trusting(&host().to_string());
    let server = postgres::Postgres::start().await;
    server.run("CREATE USER reader PASSWORD 's3cret'").await;
    // The token that the fake of Entra ID issues.
    server
        .run("CREATE USER entra PASSWORD 'https://ossrdbms-aad.database.windows.net/.default'")
        .await;
    let relay = Relay::start(Front::Plain, (host(), server.port).into()).await;
    let fields = json!({
        "query": "SELECT 7", "targetQueryValue": 5, "host": host(), "port": relay.address.port(),
        "dbName": "postgres", "sslmode": "disable", "userName": "reader", "@password": "s3cret",
    });
    let trigger = world.trigger("postgresql", fields);
    trigger
        .fails(json!({"sslmode": "verify-full"}), "TLS: ")
        .await;
    server
        .run("ALTER USER reader SET TimeZone = 'Asia/Tokyo'")
        .await;
    trigger
        .reads(
            json!({"query": "SELECT extract(timezone_hour FROM now())"}),
            9.0,
        )
        .await;
    let url = |rest: &str| json!({"@connection": format!("postgres://{}/postgres?{rest}", relay.address)});
    let with_options = url("user=reader&password=s3cret&a.b=2&options=-c%20a.c%3D3");
    let product =
        json!({"query": "SELECT current_setting('a.b')::int * current_setting('a.c')::int"});
    trigger.with(with_options).reads(product, 6.0).await;
    let bound = "user=reader&password=s3cret&channel_binding=require";
    trigger
        .fails(url(&format!("{bound}&sslmode=disable")), "needs TLS")
        .await;
    trigger
        .fails(
            url(&format!(
                "{bound}&sslmode=require&sslrootcert={}",
                world.path("ca")
            )),
            "TLS: ",
        )
        .await;
    let Authority { ca, client, .. } = &server.authority;
    let files = [
        ("sslrootcert", ca),
        ("sslcert", &client.cert),
        ("sslkey", &client.key),
    ]
    .map(|(key, pem)| format!("{key}={}", world.write(key, pem)));
    let logins = json!({
        "certificate": url(&format!("user=neap&dbname=template1&sslmode=verify-full&{}", files.join("&"))),
        "channel binding": url(bound),
        "fields": {},
        "connection string": {"@connection": format!("postgres://reader:s3cret@{}/postgres", relay.address)},
        "azure-workload (fake)": {"userName": "entra", "@provider": "azure-workload"},
    });
    Row {
        peer: "real PostgreSQL",
        trigger: &trigger,
        relay: &relay,
        value: 7.0,
        inactive: json!({"activationTargetQueryValue": 7}),
        logins,
        wrong_login: json!({"@password": "wrong"}),
        tls: json!({"sslmode": "require"}),
    }
    .check()
    .await;
    let direct = trigger.with(json!({"sslmode": "require", "port": server.port}));
    direct
        .fails(json!({"query": "SELECT 'NaN'::float"}), "its value is NaN")
        .await;
    check_push(&server, &trigger).await;
    check_optional_tls(&server, &direct).await;
}

async fn check_optional_tls(server: &postgres::Postgres, trigger: &Trigger) {
    server
        .run("CREATE USER without_tls PASSWORD 's3cret'")
        .await;
    let login = |mode| json!({"userName": "without_tls", "sslmode": mode});
    trigger.reads(login("prefer"), 7.0).await;
    trigger.reads(login("allow"), 7.0).await;
    trigger.fails(login("require"), "SQLSTATE 28000").await;
}

async fn check_push(server: &postgres::Postgres, trigger: &Trigger) {
    server
        .run("CREATE TABLE jobs (id int); GRANT SELECT ON jobs TO reader")
        .await;
    let trigger = trigger
        .with(json!({"query": "SELECT count(*) FROM jobs", "sslmode": "require", "port": server.port}))
        .with_push(json!({"pushChannel": r#"New "jobs"#}));
    trigger
        .push_fails(json!({"@password": "wrong"}), "login: ")
        .await;
    let mut listeners = Vec::new();
    for _ in 0..8 {
        listeners.push(trigger.follow(json!({})).await);
    }
    trigger
        .push_fails(json!({}), "at most 8 queries of a namespace")
        .await;
    let insert = r#"INSERT INTO jobs VALUES (1); SELECT pg_notify('New "jobs', '')"#;
    listeners[0]
        .reacts("postgresql", async |_| server.run(insert).await)
        .await;
}

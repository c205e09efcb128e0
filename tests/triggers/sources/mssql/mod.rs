//! Neap against a fake of SQL Server.

mod outside_ci;

use serde_json::json;

use crate::support::{AUTHORITY, Front, Relay, Row, World, python, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_mssql() {
    let address = unused_address();
    let (world, host) = (World::start().await, address.ip().to_string());
    let certificate = world.write(
        "server.pem",
        &(AUTHORITY.server.cert.clone() + &AUTHORITY.server.key),
    );
    let _server = start(
        python("mssql/fake_mssql.py")
            .env("NTLM_USER_FILE", world.write("users", "Office:ann:s3cret"))
            .args([&host, &address.port().to_string(), &certificate]),
        address,
    )
    .await;
    let relay = Relay::start(Front::Plain, address).await;
    let pairs = format!(
        "Server=tcp:{host},{};Initial Catalog=shop;User ID=neap;Password=\"s3cret\";Encrypt=True",
        address.port()
    );
    let unverified = format!("{pairs};TrustServerCertificate=True");
    let identity = json!({"@connectionString": unverified, "@provider": "azure-workload"});
    world
        .example("mssql")
        .fails(identity.clone(), "own identity")
        .await;

    let world = world.trusting(&host);
    let trigger = world
        .example("mssql")
        .with(json!({"host": host, "port": relay.address.port()}));
    for constant in ["300", "2.5", "5e-1"] {
        // Longer than a packet.
        let query = format!("SELECT{}{constant}", " ".repeat(3_000));
        trigger
            .reads(json!({"query": query}), constant.parse().unwrap())
            .await;
    }
    trigger.reads(json!({"query": "SELECT $1.5"}), 1.5).await;
    trigger.is_empty(json!({"query": "SELECT NULL"})).await;
    trigger
        .fails(json!({"query": "SELECT x"}), "error 208")
        .await;
    trigger
        .fails(json!({"@connectionString": pairs}), "TLS: ")
        .await;
    let redirected = format!("sqlserver://neap:s3cret@{address}?database=moved&encrypt=disable");
    let login = "Database=shop;User ID=neap;Password=s3cret";
    for connection in [
        redirected,
        format!("{pairs};certificate={}", world.path("ca")),
        format!(r"Server={host}\SHOP;Failover Partner=;{login}"),
        format!(
            "Server={host},1;Failover Partner=tcp:{host},{};{login}",
            address.port()
        ),
        format!(
            "Server={host},1;Failover Partner={host};failoverport={};{login}",
            address.port()
        ),
    ] {
        trigger
            .reads(json!({"@connectionString": connection}), 7.0)
            .await;
    }
    let windows = json!({"@username": r"Office\ann"});
    trigger
        .with(windows.clone())
        .fails(json!({"@password": "wrong"}), "error 18452")
        .await;
    Row {
        tls: json!({"@connectionString": unverified}),
        ..Row::new(&trigger, &relay, "activationTargetValue", "@password")
    }
    .login("NTLM", windows)
    .login("azure-workload", identity)
    .check()
    .await;
}

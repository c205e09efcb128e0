//! Our client of TDS against Microsoft's mock of SQL Server. The mock admits everybody, and knows only `SELECT 1`.

use std::net::SocketAddr;
use std::process::Command;

use neap_triggers::testing::Process;
use serde_json::json;

use crate::support::{AUTHORITY, Front, Relay, Row, World, installed, run, start, unused_address};

const AUTHORITY_VARIABLE: &str = "NEAP_TEST_AUTHORITY";

async fn mock(world: &World, arguments: &str) -> (Process, SocketAddr) {
    let address = unused_address();
    let mut command = Command::new(installed("NEAP_MOCK_TDS"));
    command
        .args(arguments.split(' '))
        .args([
            format!("--host={}", address.ip()),
            format!("--port={}", address.port()),
        ])
        .args(["--cert", &world.write("cert", &AUTHORITY.server.cert)])
        .args(["--key", &world.write("key", &AUTHORITY.server.key)]);
    (start(&mut command, address).await, address)
}

/// The trigger trusts only the authorities of its process, so the test runs again in one of its own.
fn rerun_with_own_authority() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let output = run(Command::new(std::env::current_exe().unwrap())
        .args(["mock_of_sql_server", "--ignored", "--show-output"])
        .envs([
            ("SSL_CERT_FILE", file.path()),
            (AUTHORITY_VARIABLE, file.path()),
        ]));
    println!(
        "{}",
        output
            .lines()
            .find(|line| line.starts_with("row|"))
            .expect(&output)
    );
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn mock_of_sql_server() {
    let Some(file) = std::env::var_os(AUTHORITY_VARIABLE) else {
        return rerun_with_own_authority();
    };
    std::fs::write(file, &AUTHORITY.ca).unwrap();
    let world = World::start().await;
    let (_plain, plain) = mock(&world, "--tls-mode=none").await;
    let (_secure, secure) = mock(&world, "--tls-mode=optional").await;
    let (_strict, strict) = mock(&world, "--tls-mode=strict").await;
    let redirect = format!(
        "--redirect-host={} --redirect-port={}",
        plain.ip(),
        plain.port()
    );
    let (_gateway, gateway) = mock(&world, &redirect).await;
    let relay = Relay::start(Front::Plain, plain).await;

    let url = |server, options| json!({"@connectionString": format!("sqlserver://neap:s3cret@{server}?{options}")});
    let world = world.trusting(&secure.to_string());
    let trigger = world
        .example("mssql")
        .with(json!({"query": "SELECT 1"}))
        .with(url(relay.address, ""));
    for fields in [
        url(gateway, ""),
        url(strict, "encrypt=strict"),
        url(secure, "encrypt=true&hostNameInCertificate=sql.example.com"),
    ] {
        trigger.reads(fields, 1.0).await;
    }
    for fields in [
        url(plain, "encrypt=true"),
        url(secure, "encrypt=true&hostNameInCertificate=other"),
        url(
            strict,
            "encrypt=strict&hostNameInCertificate=other&TrustServerCertificate=true",
        ),
    ] {
        trigger.fails(fields, "TLS: ").await;
    }
    let mut identity = url(secure, "");
    identity["@provider"] = "azure-workload".into();
    Row {
        peer: "Microsoft's fake mssql-mock-tds",
        value: 1.0,
        logins: json!({"password": {}, "azure-workload": identity}),
        tls: url(secure, "encrypt=true"),
        ..Row::new(&trigger, &relay, "activationTargetValue", "")
    }
    .check()
    .await;
}

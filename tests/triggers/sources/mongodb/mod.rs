//! Neap against the real MongoDB.

use std::process::Command;

use serde_json::json;

use crate::support::{
    AUTHORITY, Front, Relay, Row, World, installed, python, run, start, unused_address,
    with_certificate,
};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_mongodb() {
    let (world, address) = (World::start().await, unused_address());
    let socket = world.path("mongo.sock");
    let mut command = Command::new(installed("NEAP_MONGOD"));
    command
        .args(["--auth", "--nounixsocket", "--dbpath", &world.path("")])
        .args([
            format!("--bind_ip={},{socket}", address.ip()),
            format!("--port={}", address.port()),
        ]);
    let _server = start(&mut command, address).await;
    run(python("mongodb/fill_mongodb.py").arg(socket));
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let trigger = world
        .example("mongodb")
        .with(json!({"host": address.ip(), "port": relay.address.port()}));
    for query in [
        r#"{"size": {"w": 1, "h": 2.5}}"#,
        r#"{"_id": {"$in": [null, true, {"$oid": "aaaaaaaaaaaaaaaaaaaaaaaa"}]}}"#,
        r#"{"version": {"$timestamp": {"t": 5, "i": 2}}}"#,
        r#"{"key": {"$uuid": "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"}}"#,
        r#"{"key": {"$binary": {"base64": "qqqqqqqqqqqqqqqqqqqqqg==", "subType": "4"}}}"#,
        r#"{"$or": [{"$where": "this.size && this.size.h == 2.5"}]}"#,
        r#"{"price": {"$numberDecimal": "0.1"}}"#,
        r#"{"size.h": {"$numberDouble": 2.5}}"#,
        r#"{"at": {"$date": "2026-01-01T01:00:00+0100"}}"#,
        r#"{"at": {"$date": "2026-01-01T00:00:00Z"}}"#,
        r#"{"state": {"$regularExpression": {"pattern": "^D", "options": "i"}}}"#,
    ] {
        trigger.reads(json!({"query": query}), 1.0).await;
    }
    trigger
        .reads(json!({"query": r#" {"state": "lost"}"#}), 0.0)
        .await;
    trigger.reads(json!({"collection": "none"}), 0.0).await;
    // The server's profiler shows how it was asked, and by whom.
    let named = trigger.with(
        json!({"@connectionString": format!("mongodb://root:root@{address}/?appName=@shop@")}),
    );
    named.reads(json!({"query": "{}"}), 10.0).await;
    let asked = json!({"appName": "@shop@", "command.aggregate": "orders"});
    named
        .reads(json!({"collection": "system.profile", "query": asked}), 1.0)
        .await;
    let deep = "{\"a\":".repeat(5_000) + "1" + &"}".repeat(5_000);
    trigger.fails(json!({"query": deep}), "Extended JSON").await;
    trigger
        .fails(
            json!({"@connectionString": "mongodb://h/?tlsCAFile=/ca"}),
            "sharedDirectories",
        )
        .await;
    let pair = world.write(
        "pair",
        &(AUTHORITY.client.key.clone() + &AUTHORITY.client.cert),
    );
    let with_files = format!(
        "mongodb://neap:s3cret@{}/shop?tlsCAFile={}&tlsCertificateKeyFile={pair}",
        tls.address,
        world.path("ca")
    );
    trigger
        .reads(json!({"@connectionString": with_files}), 7.0)
        .await;
    let url = format!(
        "mongodb://old:s3cr%65t@{},{address}/?authSource=shop",
        unused_address()
    );
    Row {
        peer: "real MongoDB",
        logins: json!({"SCRAM-SHA-256": {}, "SCRAM-SHA-1": {"@connectionString": url}}),
        tls: with_certificate(json!({"port": tls.address.port(), "@tls": "enable"})),
        ..Row::new(&trigger, &relay, "activationQueryValue", "@password")
    }
    .check()
    .await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn external_logins_of_mongodb() {
    let fake = async |sts: &str| {
        let address = unused_address();
        let arguments = [&address.ip().to_string(), &address.port().to_string(), sts];
        (
            start(python("mongodb/fake_mongodb.py").args(arguments), address).await,
            address,
        )
    };
    let (_regional, regional) = fake("sts.eu-west-1.amazonaws.com").await;
    let (_global, global) = fake("sts.amazonaws.com").await;
    let (_hostile, hostile) = fake("sts.eu-west-1.example.com").await;
    let url = |login, server, mechanism: &str| json!({"@connectionString": format!("mongodb://{login}{server}/shop?authMechanism={mechanism}")});
    let [azure, gcp] = ["azure", "gcp"].map(|cloud| {
        format!(
            "MONGODB-OIDC&authMechanismProperties=ENVIRONMENT:{cloud},TOKEN_RESOURCE:api://atlas"
        )
    });
    let aws = "MONGODB-AWS&authMechanismProperties=AWS_SESSION_TOKEN:session";
    let world = World::start().await.trusting(&regional.to_string());
    let trigger = world.example("mongodb");
    for fields in [
        url("neap:s3cret@", global, "plain"),
        url("neap:s@", global, aws),
        url("", regional, "MONGODB-AWS"),
        url("neap@", regional, &azure),
        url("", regional, &gcp),
    ] {
        trigger.reads(fields, 7.0).await;
    }
    let balanced = url("neap:s3cret@", global, "PLAIN&loadBalanced=true");
    trigger.reads(balanced, 8.0).await;
    for (fields, error) in [
        (url("neap:mistaken@", global, "PLAIN"), "login: "),
        (url("neap:mistaken@", global, aws), "login: "),
        (url("neap:s@", hostile, aws), "no host of AWS STS"),
        (url("", global, &azure), "own identity"),
        (url("", global, &gcp), "own identity"),
        (url("", regional, "MONGODB-OIDC"), "TOKEN_RESOURCE"),
        (url("", global, "MONGODB-AWS"), "own identity"),
    ] {
        trigger.fails(fields, error).await;
    }
}

//! Neap against the real Cassandra.

use serde_json::json;

use crate::support::{
    Front, Relay, Row, World, configure, installed, java_at, start, unused_address,
    with_certificate,
};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_cassandra() {
    let (world, address) = (World::start().await, unused_address());
    let mut command = java_at(&installed("NEAP_JAVA"), "NEAP_CASSANDRA");
    command
        .arg(format!(
            "-javaagent:{}/jamm-0.4.0.jar",
            installed("NEAP_CASSANDRA")
        ))
        .arg(format!(
            "-Dcassandra.config=file://{}",
            configure(&world, "cassandra/cassandra.yaml", address)
        ))
        .arg(format!("-Dcassandra.storagedir={}", world.path("data")))
        .arg("@sources/cassandra/cassandra.options");
    let _server = start(&mut command, address).await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let select = |what| json!({"query": format!("SELECT {what} FROM system.local")});
    let trigger = world.example("cassandra").with(select("(int) 7"));
    let trigger = trigger.with(json!({"clusterIPAddress": relay.address, "username": "cassandra", "@password": "cassandra"}));
    trigger.comes_to(7.0).await;
    // Negative values count as 0.
    for (what, value) in [
        ("COUNT(*)", 1.0),
        ("(double) 2.5", 2.5),
        ("(varint) -300", 0.0),
    ] {
        trigger.reads(select(what), value).await;
    }
    trigger.reads(json!({"protocolVersion": 3}), 7.0).await;
    trigger.fails(select("key"), "with a number").await;
    trigger
        .is_empty(json!({"query": "SELECT peer_port FROM system.peers_v2"}))
        .await;
    Row {
        peer: "real Cassandra",
        tls: with_certificate(json!({"clusterIPAddress": tls.address, "@tls": "enable"})),
        ..Row::new(&trigger, &relay, "activationTargetQueryValue", "@password")
    }
    .check()
    .await;
}

//! Neap against the real Temporal.

use std::net::TcpListener;
use std::process::Command;

use serde_json::json;

use crate::support::{
    AUTHORITY, Front, Relay, Row, World, eventually, installed, python, run, start,
    with_certificate,
};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_temporal() {
    let world = World::start().await;
    // The parts of this server find each other only at 127.0.0.1.
    let address = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let mut command = Command::new(installed("NEAP_TEMPORAL"));
    command.args(["server", "start-dev", "--headless"]).args([
        format!("--ip={}", address.ip()),
        format!("--port={}", address.port()),
    ]);
    let _server = start(&mut command, address).await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let trigger = world
        .example("temporal")
        .with(json!({"endpoint": relay.address}));
    trigger.comes_to(0.0).await;
    run(python("temporal/fill_temporal.py").arg(address.to_string()));
    trigger.comes_to(7.0).await;
    let version = trigger.with(json!({"taskQueue": "mail", "workerDeploymentName": "shop", "workerDeploymentBuildId": "v1"}));
    version.comes_to(2.0).await;
    let version =
        version.with(json!({"queueTypes": "activity", "includeRunningWorkflowCount": true}));
    assert!(
        !version.poll().await.unwrap().active,
        "no workflow has reached it"
    );
    run(python("temporal/fill_temporal.py").args([&address.to_string(), "drain"]));
    assert!(version.poll().await.unwrap().active, "it is draining");
    trigger.reads(json!({"queueTypes": "activity"}), 0.0).await;
    let busy = trigger.with(json!({"queueTypes": "activity", "includeRunningWorkflowCount": true}));
    eventually("workflows are visible", async || {
        busy.poll().await.unwrap().active
    })
    .await;
    let secure =
        with_certificate(json!({"endpoint": tls.address, "tlsServerName": "temporal.example.com"}));
    Row {
        peer: "real Temporal",
        logins: json!({"certificate": secure}),
        wrong_login: json!({"endpoint": tls.address, "@apiKey": "a", "@ca": AUTHORITY.ca}),
        tls: secure,
        ..Row::new(&trigger, &relay, "activationTargetQueueSize", "")
    }
    .check()
    .await;
}

//! Neap against the real NATS.

mod counters;
pub(crate) mod fake;
mod push;

use std::process::Command;

use serde_json::json;

use crate::support::{Front, Relay, Row, World, installed, python, run, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_nats() {
    let (world, address, clients) = (World::start().await, unused_address(), unused_address());
    let config = format!(
        "listen: \"{clients}\"\nhttp: \"{address}\"\njetstream {{ store_dir: {:?} }}",
        world.path("data")
    );
    let _server = start(
        Command::new(installed("NEAP_NATS")).args(["-c", &world.write("config", &config)]),
        clients,
    )
    .await;
    run(python("nats/fill_nats.py").arg(clients.to_string()));
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::Tls, address).await,
    );
    let trigger = world
        .example("nats-jetstream")
        .with(json!({"natsServerMonitoringEndpoint": relay.address}));
    trigger.fails(json!({"consumer": "other"}), "no such").await;
    trigger.is_cheap(1, &relay).await;
    Row {
        peer: "real NATS 2.10",
        tls: json!({"natsServerMonitoringEndpoint": tls.address, "useHttps": true}),
        ..Row::new(&trigger, &relay, "activationLagThreshold", "")
    }
    .check()
    .await;
}

#[tokio::test]
async fn the_lag_in_a_nats_cluster_comes_from_the_leader() {
    let world = World::start().await;
    let trigger = world
        .example("nats-jetstream")
        .with(json!({"natsServerMonitoringEndpoint": "follower.example.com", "useHttps": true}));
    assert_eq!(trigger.value().await, 7.0);
    let requests = world.fakes.count("follower");
    assert_eq!(trigger.value().await, 7.0);
    assert_eq!(world.fakes.count("follower"), requests);
}

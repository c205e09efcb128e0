//! Neap against a fake of Liiklus.

use serde_json::{Value, json};

use crate::support::{Front, Relay, Row, World, partitioned, python, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_liiklus() {
    let (world, address) = (World::start().await, unused_address());
    let _server = start(
        python("liiklus/fake_liiklus.py").arg(address.to_string()),
        address,
    )
    .await;
    let relay = Relay::start(Front::Plain, address).await;
    let trigger = world
        .example("liiklus")
        .with(json!({"address": relay.address}));
    trigger.reads(json!({"groupVersion": 1}), 20.0).await;
    trigger.reads(json!({"lagThreshold": 1}), 3.0).await;
    trigger.reads(json!({"lagThreshold": 0}), 7.0).await;
    trigger.is_empty(json!({"topic": "other"})).await;
    let positions = partitioned(&[(5, 10), (0, 2), (9, 8)]);
    trigger.counts(json!({"lagThreshold": 1}), positions).await;
    Row {
        tls: Value::Null,
        ..Row::new(&trigger, &relay, "activationLagThreshold", "")
    }
    .check()
    .await;
}

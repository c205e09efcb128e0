//! Neap against a fake of Solace.

pub(crate) mod fake;

use neap_units::QueueCounters::Depth;
use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn rows_of_solace() {
    let world = World::start().await;
    let queue = world.example("solace-event-queue");
    let both = queue.with(json!({
        "solaceSempBaseURL": "https://standby.example.com, https://solace.example.com",
        "messageReceiveRateTarget": 1,
    }));
    let values = both.poll().await.unwrap().values;
    assert_eq!(
        values
            .iter()
            .map(|value| value.as_f64())
            .collect::<Vec<_>>(),
        [7.0, 2.0]
    );
    let rate = json!({"messageCountTarget": 0, "messageReceiveRateTarget": 1});
    queue.counts(rate, Depth(7)).await;
    let queue = queue.with(
        json!({"activationMessageSpoolUsageTarget": 1, "activationMessageReceiveRateTarget": 2}),
    );
    Row::new(
        &queue,
        &world.proxy,
        "activationMessageCountTarget",
        "@password",
    )
    .check()
    .await;

    let clients = world.example("solace-direct-messaging");
    clients
        .reads(
            json!({"aggregatedClientAverageTxByteRateTarget": 1}),
            2.0 + 3.0 * 2048.0,
        )
        .await;
    Row::new(&clients, &world.proxy, "", "@password")
        .check()
        .await;
}

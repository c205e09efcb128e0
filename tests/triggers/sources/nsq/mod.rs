//! Neap against a fake of NSQ.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, START, World, shared};

#[tokio::test]
async fn row_of_nsq() {
    let world = World::start().await;
    let trigger = world.example("nsq");
    trigger
        .reads(
            json!({"nsqLookupdHTTPAddresses": "nsq.example.com,nsq.example.com"}),
            7.0,
        )
        .await;
    trigger.reads(json!({"channel": "paused"}), 0.0).await;
    trigger.reads(json!({"channel": "new"}), 2.0).await;
    trigger.is_empty(json!({"topic": "new"})).await;
    trigger
        .counts(json!({}), shared(START + 29, START + 20, 7, 2))
        .await;
    trigger
        .counts(
            json!({"channel": "restarted"}),
            shared(START, START - 7, 7, 0),
        )
        .await;
    Row::new(&trigger, &world.proxy, "activationDepthThreshold", "")
        .check()
        .await;
}

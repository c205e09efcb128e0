//! Neap against a fake of IBM MQ.

pub(crate) mod fake;

use neap_units::QueueCounters::Depth;
use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_ibm_mq() {
    let world = World::start().await;
    let trigger = world.example("ibmmq");
    trigger
        .reads(json!({"queueName": "ORDERS,MAIL", "operation": "sum"}), 9.0)
        .await;
    trigger
        .counts(json!({"queueName": "ORDERS,MAIL"}), Depth(9))
        .await;
    trigger.fails(json!({"queueName": "MISSING"}), "2085").await;
    Row::new(&trigger, &world.proxy, "activationQueueDepth", "@password")
        .check()
        .await;
}

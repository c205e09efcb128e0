//! Neap against a fake of Sumo Logic.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_sumologic() {
    let world = World::start().await;
    Row::new(
        &world.example("sumologic"),
        &world.proxy,
        "activationThreshold",
        "@accessKey",
    )
    .check()
    .await;
}

#[tokio::test]
async fn sumo_logic_aggregates_rows_and_logs() {
    let world = World::start().await;
    let trigger = world.example("sumologic");
    for (aggregator, value) in [
        ("Latest", 6.0),
        ("Sum", 14.0),
        ("Count", 2.0),
        ("Min", 6.0),
        ("Max", 8.0),
    ] {
        trigger
            .reads(json!({"queryAggregator": aggregator}), value)
            .await;
    }
    trigger
        .reads(
            json!({"query": "", "query.A": "a", "query.B": "b", "resultQueryRowID": "B"}),
            2.0,
        )
        .await;
    trigger
        .reads(json!({"queryType": "logs", "resultField": "_count"}), 3.0)
        .await;
}

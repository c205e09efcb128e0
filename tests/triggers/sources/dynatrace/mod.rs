//! Neap against a fake of Dynatrace.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_dynatrace() {
    let world = World::start().await;
    Row::new(
        &world.example("dynatrace"),
        &world.proxy,
        "activationThreshold",
        "@token",
    )
    .check()
    .await;
}

#[tokio::test]
async fn dynatrace_is_asked_for_a_result_a_limited_number_of_times() {
    let world = World::start().await;
    let trigger = world
        .example("dynatrace")
        .with(json!({"metricSelector": "", "query": "fetch logs"}));
    assert_eq!(trigger.value().await, 3.0);
    trigger.is_empty(json!({"query": "idle"})).await;
    trigger
        .fails(
            json!({"query": "slow", "queryPollingTries": 2, "queryPollingWait": 1}),
            "still runs",
        )
        .await;
    assert_eq!(world.fakes.count("token=slow"), 2);
}

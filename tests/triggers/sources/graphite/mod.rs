//! Neap against a fake of Graphite.

pub(crate) mod fake;
mod outside_ci;

use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_graphite() {
    let world = World::start().await;
    Row::new(
        &world.example("graphite"),
        &world.proxy,
        "activationThreshold",
        "@password",
    )
    .check()
    .await;
}

#[tokio::test]
async fn an_empty_result_of_graphite_is_marked() {
    let world = World::start().await;
    world
        .example("graphite")
        .is_empty(json!({"query": "nothing"}))
        .await;
}

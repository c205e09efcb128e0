//! Neap against a fake of New Relic.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_new_relic() {
    let world = World::start().await;
    Row::new(
        &world.example("new-relic"),
        &world.proxy,
        "activationThreshold",
        "@queryKey",
    )
    .check()
    .await;
}

#[tokio::test]
async fn an_empty_result_of_new_relic_is_marked_or_fails() {
    let world = World::start().await;
    let new_relic = world.example("new-relic").with(json!({"nrql": "nothing"}));
    new_relic.is_empty(json!({})).await;
    new_relic.fails(json!({"noDataError": true}), "empty").await;
}

//! Neap against a fake of ArangoDB.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_arangodb() {
    let world = World::start().await;
    let of_no_rows = json!({"query": "RETURN {value: MAX([])}"});
    world.example("arangodb").is_empty(of_no_rows).await;
    Row::new(
        &world.example("arangodb"),
        &world.proxy,
        "activationQueryValue",
        "@password",
    )
    .check()
    .await;
}

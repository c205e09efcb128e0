//! Neap against a fake of Loki.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_loki() {
    let world = World::start().await;
    Row::new(
        &world.example("loki"),
        &world.proxy,
        "activationThreshold",
        "@password",
    )
    .check()
    .await;
}

#[tokio::test]
async fn the_address_of_loki_may_contain_its_path() {
    let world = World::start().await;
    for path in ["/", "/loki", "/loki/api/v1/query"] {
        let address = format!("https://loki.example.com{path}");
        world
            .example("loki")
            .reads(json!({"serverAddress": address}), 7.0)
            .await;
    }
}

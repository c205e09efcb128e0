//! Neap against a fake of Solr.

pub(crate) mod fake;
mod outside_ci;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_solr() {
    let world = World::start().await;
    Row::new(
        &world.example("solr"),
        &world.proxy,
        "activationTargetQueryValue",
        "@password",
    )
    .check()
    .await;
}

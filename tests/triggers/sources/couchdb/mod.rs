//! Neap against a fake of CouchDB.

pub(crate) mod fake;
mod outside_ci;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_couchdb() {
    let world = World::start().await;
    Row::new(
        &world.example("couchdb"),
        &world.proxy,
        "activationQueryValue",
        "@password",
    )
    .check()
    .await;
}

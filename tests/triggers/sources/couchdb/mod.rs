//! Neap against a fake of CouchDB.

pub(crate) mod fake;
mod outside_ci;

use serde_json::json;

use crate::support::{Answer, Row, World};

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

#[tokio::test]
async fn an_address_without_a_scheme_means_http() {
    let world = World::start().await;
    let (status, body) = (200, r#"{"docs": [{}, {}]}"#);
    world.fakes.replace("orders/_find", Answer { status, body });
    let server = world.fakes.address;
    for address in [server.to_string(), format!("neap:s3cret@{server}/")] {
        let fields = json!({"connectionString": address});
        assert_eq!(world.example("couchdb").with(fields).value().await, 2.0);
    }
}

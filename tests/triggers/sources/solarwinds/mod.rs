//! Neap against a fake of SolarWinds.

pub(crate) mod fake;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_solarwinds() {
    let world = World::start().await;
    Row::new(
        &world.example("solarwinds"),
        &world.proxy,
        "activationValue",
        "@apiToken",
    )
    .check()
    .await;
}

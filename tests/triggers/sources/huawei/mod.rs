//! Neap against a fake of Huawei's Cloud Eye.

pub(crate) mod fake;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_huawei() {
    let world = World::start().await;
    Row::new(
        &world.example("huawei-cloudeye"),
        &world.proxy,
        "activationTargetMetricValue",
        "@SecretKey",
    )
    .check()
    .await;
}

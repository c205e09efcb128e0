//! Neap against a fake of Pulsar.

pub(crate) mod fake;
mod outside_ci;

use neap_units::QueueCounters::Depth;
use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, START, World, shared};

#[tokio::test]
async fn row_of_pulsar() {
    let world = World::start().await;
    let trigger = world.example("pulsar");
    trigger
        .reads(json!({"isPartitionedTopic": true}), 9.0)
        .await;
    trigger
        .fails(json!({"subscription": "other"}), "no such")
        .await;
    trigger
        .counts(json!({}), shared(START + 3, START - 3, 4, 2))
        .await;
    trigger
        .counts(json!({"isPartitionedTopic": true}), Depth(9))
        .await;
    let oauth = json!({"authModes": "oauth", "oauthTokenURI": "https://login.example.com", "clientID": "a", "@clientSecret": SECRET});
    Row::new(
        &trigger,
        &world.proxy,
        "activationMsgBacklogThreshold",
        "@password",
    )
    .login(
        "bearer",
        json!({"authModes": "bearer", "@bearerToken": SECRET}),
    )
    .login("oauth", oauth)
    .check()
    .await;
}

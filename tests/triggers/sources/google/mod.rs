//! Neap against a fake of Google Cloud.

pub(crate) mod fake;
mod outside_ci;

use serde_json::json;

use crate::fakes::key_file;
use crate::support::{Row, World};

#[tokio::test]
async fn rows_of_google() {
    let world = World::start().await;
    let key = |file| json!({"@provider": "", "@GoogleApplicationCredentials": file});
    for (name, activation) in [
        ("gcp-cloudtasks", "activationValue"),
        ("gcp-pubsub", "activationValue"),
        ("gcp-spanner", "activationValue"),
        ("gcp-stackdriver", "activationTargetValue"),
        ("gcp-storage", "activationTargetObjectCount"),
    ] {
        let trigger = world.example(name);
        trigger
            .fails(
                json!({"@provider": "", "credentialsFromEnvFile": "KEY"}),
                "sharedDirectories",
            )
            .await;
        Row {
            logins: json!({"gcp": {}, "key": key(key_file())}),
            wrong_login: key(key_file().replace("neap@", "other@")),
            ..Row::new(&trigger, &world.proxy, activation, "")
        }
        .check()
        .await;
    }
}

#[tokio::test]
async fn fields_of_google_shape_the_query() {
    let world = World::start().await;
    let pubsub = world.example("gcp-pubsub");
    let topic =
        pubsub.with(json!({"subscriptionName": "", "topicName": "projects/other/topics/t"}));
    topic
        .reads(
            json!({"mode": "MessageSizes", "aggregation": "percentile99"}),
            2.5,
        )
        .await;
    assert_eq!(world.fakes.count("/projects/other/"), 1);
    topic.fails(json!({}), "valueIfNull").await;
    topic.is_empty(json!({"valueIfNull": 0})).await;
    world
        .example("gcp-stackdriver")
        .reads(
            json!({"alignmentPeriodSeconds": 60, "alignmentAligner": "rate"}),
            2.5,
        )
        .await;
    world
        .example("gcp-storage")
        .reads(json!({"maxBucketItemsToScan": 3}), 3.0)
        .await;
    world
        .example("gcp-storage")
        .is_empty(json!({"bucketName": "missing"}))
        .await;
    world
        .example("gcp-spanner")
        .is_empty(json!({"query": "SELECT NULL"}))
        .await;
}

#[tokio::test]
async fn the_metadata_server_is_asked_for_the_project_once() {
    let world = World::start().await;
    let trigger = world.example("gcp-pubsub");
    for _ in 0..2 {
        trigger.reads(json!({}), 7.0).await;
    }
    assert_eq!(world.fakes.count("project-id"), 1);
}

//! The triggers on build and test services against fakes.

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, World};

#[tokio::test]
async fn row_of_azure_pipelines() {
    let world = World::start().await;
    let trigger = world.example("azure-pipelines");
    trigger
        .reads(
            json!({"poolName": "", "poolID": 3, "scaleOnInFlight": false}),
            6.0,
        )
        .await;
    trigger.reads(json!({"parent": "template"}), 1.0).await;
    for (rule, jobs) in [
        ("scaleOnInFlight", 4.0),
        ("caseInsensitiveDemandsProcessing", 5.0),
        ("requireAllDemands", 1.0),
        ("requireAllDemandsAndIgnoreOthers", 2.0),
    ] {
        trigger
            .reads(json!({"demands": "java", rule: true}), jobs)
            .await;
    }
    trigger
        .fails(json!({"poolName": "missing"}), "0 pools")
        .await;
    let identity = json!({"@personalAccessToken": "", "@provider": "azure-workload"});
    trigger
        .with(identity.clone())
        .fails(
            json!({"organizationURL": "https://thief.example.com/a"}),
            "own identity",
        )
        .await;
    Row::new(
        &trigger,
        &world.proxy,
        "activationTargetPipelinesQueueLength",
        "@personalAccessToken",
    )
    .login("azure-workload", identity)
    .check()
    .await;
}

#[tokio::test]
async fn row_of_forgejo() {
    let world = World::start().await;
    Row {
        inactive: json!({"labels": "other"}),
        ..Row::new(&world.example("forgejo-runner"), &world.proxy, "", "@token")
    }
    .check()
    .await;
}

#[tokio::test]
async fn row_of_selenium() {
    let world = World::start().await;
    let trigger = world.example("selenium-grid");
    trigger.reads(json!({"nodeMaxSessions": 4}), 3.0).await;
    let edge = trigger.with(
        json!({"browserName": "edge", "platformName": "Windows 11", "browserVersion": "91.0"}),
    );
    edge.reads(json!({"capabilities": {"team": "a"}}), 1.0)
        .await;
    edge.reads(json!({"capabilities": {"team": "b"}}), 0.0)
        .await;
    edge.reads(json!({"browserVersion": ""}), 0.0).await;
    Row::new(&trigger, &world.proxy, "activationThreshold", "@password")
        .login(
            "accessToken",
            json!({"@password": "", "@authType": "Bearer", "@accessToken": SECRET}),
        )
        .check()
        .await;
}

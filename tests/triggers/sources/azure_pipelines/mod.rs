//! Neap against a fake of Azure Pipelines.

pub(crate) mod fake;

use neap_triggers::testing::polled;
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
    // The response has 6 MB, and 150,000 values.
    trigger.reads(json!({"jobsToFetch": 500}), 500.0).await;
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
    .login(
        "azureServicePrincipal",
        json!({
            "@personalAccessToken": "", "@azureServicePrincipalTenantId": "tenant",
            "@azureServicePrincipalClientId": "neap", "@azureServicePrincipalClientSecret": SECRET,
        }),
    )
    .check()
    .await;
}

#[tokio::test]
async fn a_pool_is_looked_up_once_and_names_the_metric() {
    let world = World::start().await;
    let trigger = world.example("azure-pipelines");
    let other = trigger.with(json!({"targetPipelinesQueueLength": 2}));
    for trigger in [&trigger, &other] {
        let key = || polled(&trigger.built.lock()).query_key();
        let first_key = key();
        assert_eq!(trigger.value().await, 7.0);
        assert_eq!(trigger.built.lock().metrics[0].name, "s0-azure-pipelines-3");
        assert_ne!(
            key(),
            first_key,
            "the old trigger must not poll for the new one"
        );
    }
    assert_eq!(world.fakes.count("poolName=linux"), 1);
}

#[tokio::test]
async fn a_pool_that_has_gone_is_looked_up_again() {
    let world = World::start().await;
    let trigger = world
        .example("azure-pipelines")
        .with(json!({"poolName": "just deleted"}));
    for lookups in [1, 2] {
        assert!(trigger.poll().await.is_err());
        assert_eq!(world.fakes.count("poolName=just+deleted"), lookups);
    }
}

#[tokio::test]
async fn an_answer_with_retry_after_counts_and_pauses_the_token() {
    let world = World::start().await;
    let trigger = world.example("azure-pipelines");
    trigger
        .reads(json!({"poolName": "busy", "jobsToFetch": 999}), 1.0)
        .await;
    trigger.fails(json!({}), "rate limit").await;
    assert_eq!(world.fakes.count("jobrequests"), 1);
}

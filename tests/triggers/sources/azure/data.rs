//! The triggers on Azure's services for data and metrics, against fakes.

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, World};

#[tokio::test]
async fn rows_of_azure_queries() {
    let world = World::start().await;
    let metric = ("activationTargetValue", "@activeDirectoryClientPassword");
    let query = ("activationThreshold", "@clientSecret");
    for (name, (activation, secret)) in [
        ("azure-monitor", metric),
        ("azure-app-insights", metric),
        ("azure-log-analytics", query),
        ("azure-data-explorer", query),
    ] {
        let trigger = world.example(name);
        let identity = json!({"@provider": "azure-workload", secret: ""});
        Row::new(&trigger, &world.proxy, activation, secret)
            .login("azure-workload", identity.clone())
            .check()
            .await;
        trigger
            .fails(
                json!({"query": "Nothing", "metricAggregationType": "Count"}),
                "parse: ",
            )
            .await;

        let thief = "https://thief.example.com";
        let private = trigger.with(json!({
            "cloud": "Private", "activeDirectoryEndpoint": thief, "endpoint": thief,
            "azureResourceManagerEndpoint": thief, "appInsightsResourceURL": thief, "logAnalyticsResourceURL": thief,
        }));
        private.fails(identity, "own identity").await;
        private
            .fails(
                json!({"@allowedHosts": "*.azure.com"}),
                "activeDirectoryEndpoint",
            )
            .await;
    }
    assert_eq!(world.fakes.count("thief"), 0);
}

#[tokio::test]
async fn row_of_cosmos_db() {
    let world = World::start().await;
    let trigger = world.example("azure-cosmosdb");
    trigger
        .reads(json!({"changeFeedLagThreshold": 2}), 2.0)
        .await;
    trigger.reads(json!({"processorName": "split"}), 1.0).await;
    trigger
        .reads(json!({"processorName": "fresh"}), 100.0)
        .await;
    trigger.reads(json!({"processorName": "java"}), 7.0).await;
    trigger.is_empty(json!({"processorName": "new"})).await;
    let connection = "AccountEndpoint=https://shop.documents.azure.com:443/;AccountKey=czNjcmV0";
    let application = json!({"@cosmosDBKey": "", "@tenantId": "tenant", "@clientId": "neap", "@clientSecret": SECRET});
    Row::new(
        &trigger,
        &world.proxy,
        "activationChangeFeedLagThreshold",
        "@cosmosDBKey",
    )
    .login(
        "connection",
        json!({"@cosmosDBKey": "", "@connection": connection}),
    )
    .login("clientSecret", application)
    .login(
        "azure-workload",
        json!({"@cosmosDBKey": "", "@provider": "azure-workload"}),
    )
    .check()
    .await;
}

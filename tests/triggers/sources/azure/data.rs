//! The triggers on Azure's services for data and metrics, against fakes.

use serde_json::json;

use crate::common::answers::check;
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

#[tokio::test]
async fn a_split_partition_wakes_its_processor_and_does_not_scale_it_down() {
    let world = World::start().await;
    let trigger = world
        .example("azure-cosmosdb")
        .with(json!({"processorName": "split"}));
    let reading = trigger.poll().await.unwrap();
    assert_eq!((reading.values[0].as_f64(), reading.active), (1.0, true));
    assert!(reading.incomplete.unwrap().contains("split"));
}

#[tokio::test]
async fn a_large_document_does_not_hide_the_changes() {
    let world = World::start().await;
    world
        .example("azure-cosmosdb")
        .reads(json!({"processorName": "large"}), 7.0)
        .await;
}

#[tokio::test]
async fn errors_with_status_200_are_noticed() {
    let world = World::start().await;
    let cases = [
        (
            r#"{"value":[{"errorCode":"Success","timeseries":[{"data":[{"total":3}]}]}]}"#,
            "value 3;",
        ),
        (
            r#"{"value":[{"errorCode":"Throttled","timeseries":[{"data":[{"total":3}]}]}]}"#,
            "incomplete 3;",
        ),
        (
            r#"{"value":[{"errorCode":"Throttled","timeseries":[]}]}"#,
            "has an errorCode",
        ),
    ];
    check(&world, &world.example("azure-monitor"), "/metrics", &cases).await;
    let cases = [(
        r#"{"tables":[{"rows":[[3]]}],"error":{"code":"PartialError"}}"#,
        "incomplete 3;",
    )];
    check(
        &world,
        &world.example("azure-log-analytics"),
        "/query",
        &cases,
    )
    .await;
    let cases = [(
        r#"[{"TableKind":"PrimaryResult","Rows":[[3]]},{"HasErrors":false,"Cancelled":true}]"#,
        "no complete table",
    )];
    check(
        &world,
        &world.example("azure-data-explorer"),
        "/query",
        &cases,
    )
    .await;
}

#[tokio::test]
async fn the_workload_identity_reaches_a_database_in_fabric() {
    let world = World::start().await;
    let fields = json!({"endpoint": "https://shop.kusto.fabric.microsoft.com", "@provider": "azure-workload"});
    world
        .example("azure-data-explorer")
        .reads(fields, 7.0)
        .await;
}

#[tokio::test]
async fn directories_are_not_blobs() {
    let world = World::start().await;
    let trigger = world
        .example("azure-blob")
        .with(json!({"@connection": "", "accountName": "shop", "@provider": "azure-workload"}));
    let body = "<EnumerationResults><Blobs>
        <Blob><Name>a</Name><Properties><ResourceType>directory</ResourceType></Properties></Blob>
        <Blob><Name>a/b</Name><Properties><ResourceType>file</ResourceType></Properties></Blob>
        <Blob><Name>c</Name></Blob>
        <BlobPrefix><Name>d/</Name><Properties><ResourceType>directory</ResourceType></Properties></BlobPrefix>
        </Blobs></EnumerationResults>";
    check(&world, &trigger, "comp=list", &[(body, "value 2;")]).await;
}

//! Neap against a fake of Event Hubs.

use std::process::Command;

use serde_json::json;

use crate::support::{AUTHORITY, Front, Relay, Row, World, partitioned, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_event_hubs() {
    let address = unused_address();
    // Only Debian's Python has the module.
    let mut command = Command::new("/usr/bin/python3");
    command.args([
        "sources/event_hubs/fake_event_hubs.py",
        &address.to_string(),
    ]);
    let _server = start(&mut command, address).await;
    let relay = Relay::start(Front::Tls, address).await;
    let world = World::start().await.trusting(&relay.address.to_string());
    let connection = |server, rest: &str| json!({"@connection": format!("Endpoint=sb://{server}/;SharedAccessKeyName=listen;{rest}")});
    let trigger = world
        .example("azure-eventhub")
        .with(connection(relay.address, "SharedAccessKey=s3cret"))
        .with(json!({"@ca": AUTHORITY.ca}));
    for strategy in ["", "azureFunction", "dapr", "goSdk"] {
        trigger
            .reads(json!({"checkpointStrategy": strategy}), 7.0)
            .await;
    }
    trigger
        .reads(json!({"unprocessedEventThreshold": 1}), 4.0)
        .await;
    trigger
        .fails(json!({"eventHubName": "missing"}), "status 404")
        .await;
    trigger.reads(json!({"eventHubName": "Orders"}), 7.0).await;
    trigger
        .reads(json!({"consumerGroup": "offsets"}), 48.0)
        .await;
    let positions = partitioned(&[(21, 25), (5, 8), (0, 0), (20, 20)]);
    trigger
        .counts(json!({"unprocessedEventThreshold": 1}), positions)
        .await;
    let wrong_storage = json!({"@storageConnection": "AccountName=shop;AccountKey=a2V5"});
    trigger.fails(wrong_storage, "login: ").await;
    // Together, the name and the suffix are the address.
    let host = relay.address.to_string();
    let (name, suffix) = host.split_once('.').unwrap();
    let identity = json!({
        "@provider": "azure-workload", "@connection": "", "@storageConnection": "", "storageAccountName": "shop",
        "eventHubNamespace": name, "cloud": "Private", "endpointSuffix": suffix, "storageEndpointSuffix": "core.windows.net",
    });
    let other = Relay::start(Front::Tls, address).await.address.to_string();
    let unlisted = json!({"endpointSuffix": other.split_once('.').unwrap().1});
    trigger
        .with(identity.clone())
        .fails(unlisted, "own identity")
        .await;
    Row {
        peer: "fake on Qpid Proton",
        wrong_login: connection(relay.address, "SharedAccessKey=mistaken"),
        ..Row::new(
            &trigger,
            &relay,
            "activationUnprocessedEventThreshold",
            "@connection",
        )
    }
    .login("azure-workload", identity)
    .login(
        "emulator",
        connection(
            address,
            "SharedAccessKey=s3cret;UseDevelopmentEmulator=true",
        ),
    )
    .check()
    .await;
}

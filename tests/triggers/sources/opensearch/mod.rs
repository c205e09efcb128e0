//! Neap against the real OpenSearch.

use serde_json::json;

use crate::support::{AUTHORITY, Front, Relay, Row, World, java, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_opensearch() {
    let (world, address) = (World::start().await, unused_address());
    let mut command = java("NEAP_OPENSEARCH");
    command.arg("sources/opensearch/OpenSearch.java").args([
        world.path("home"),
        address.ip().to_string(),
        address.port().to_string(),
    ]);
    let _server = start(&mut command, address).await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let addresses = format!("http://{},http://{}", unused_address(), relay.address);
    let trigger = world
        .example("opensearch")
        .with(json!({"addresses": addresses}));
    trigger.comes_to(7.0).await;
    trigger.reads(json!({"query": "", "searchTemplateName": "by-state", "parameters": "state: done", "index": "orders;other*"}), 2.0).await;
    for field in ["index", "valueLocation"] {
        trigger
            .is_empty(json!({field: "missing", "ignoreNullValues": true}))
            .await;
    }
    trigger
        .fails(json!({"valueLocation": "missing"}), "empty")
        .await;
    let url = format!("https://{}", tls.address);
    let secure = json!({"addresses": url, "enableTLS": true, "@clientCert": AUTHORITY.client.cert, "@clientKey": AUTHORITY.client.key});
    let logins = json!({"certificate": secure, "password (fake)": {"addresses": "https://search.example.com"}});
    Row {
        peer: "real OpenSearch",
        logins,
        wrong_login: json!({"addresses": url}),
        tls: secure,
        ..Row::new(&trigger, &relay, "activationTargetValue", "")
    }
    .check()
    .await;
}

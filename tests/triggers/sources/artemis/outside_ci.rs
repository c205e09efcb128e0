//! The real Artemis, for which CI has no time.

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, Scripted, World};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn real_artemis() {
    let world = World::start().await;
    let mut server = Scripted::start(&world, "artemis/artemis", &[]).await;
    let origin = format!("http://{}", server.address);
    let trigger = world
        .example("artemis-queue")
        .with(json!({"managementEndpoint": server.address}));
    trigger.comes_to(0.0).await;
    server.client = server.client.with_header("origin", origin.parse().unwrap());
    let bean = concat!(
        r#"org.apache.activemq.artemis:broker="shop",component=addresses,address="orders","#,
        r#"subcomponent=queues,routing-type="anycast",queue="orders""#
    );
    let send = json!({
        "type": "exec",
        "mbean": bean,
        "operation": "sendMessage(java.util.Map,int,java.lang.String,boolean,java.lang.String,java.lang.String)",
        "arguments": [{}, 3, "order", false, "neap", SECRET],
    });
    server.post("/console/jolokia/", vec![send; 7].into()).await;
    trigger.comes_to(7.0).await;
    trigger.fails(json!({"queueName": "missing"}), "404").await;
    trigger
        .fails(json!({"corsHeader": "http://other"}), "403")
        .await;
    let trigger =
        trigger.with(json!({"managementEndpoint": server.relay.address, "corsHeader": origin}));
    Row {
        peer: "real Artemis",
        tls: json!({"restApiTemplate": format!("{}/console/jolokia/read/{bean}/MessageCount", server.tls_url)}),
        ..Row::new(&trigger, &server.relay, "activationQueueLength", "@password")
    }.check().await;
}

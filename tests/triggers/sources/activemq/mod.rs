//! Neap against the real ActiveMQ.

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Front, Relay, Row, World, installed, java, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_activemq() {
    let (world, address) = (World::start().await, unused_address());
    let agent = format!(
        "-javaagent:{}/jolokia-agent-jvm-2.6.0-javaagent.jar=host={},port={},user=neap,password={SECRET},{}",
        installed("NEAP_ACTIVEMQ"),
        address.ip(),
        address.port(),
        "agentContext=/api/jolokia,discoveryEnabled=false"
    );
    let _server = start(
        java("NEAP_ACTIVEMQ").args([&agent, "sources/activemq/ActiveMq.java"]),
        address,
    )
    .await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::Tls, address).await,
    );
    let trigger = world
        .example("activemq")
        .with(json!({"managementEndpoint": relay.address}));
    trigger.comes_to(7.0).await;
    trigger
        .fails(json!({"destinationName": "missing"}), "404")
        .await;
    let bean = "org.apache.activemq:type=Broker,brokerName=shop,destinationType=Queue,destinationName=orders";
    let url = format!("https://{}/api/jolokia/read/{bean}/QueueSize", tls.address);
    Row {
        peer: "real ActiveMQ",
        tls: json!({"restAPITemplate": url}),
        ..Row::new(&trigger, &relay, "activationTargetQueueSize", "@password")
    }
    .check()
    .await;
}

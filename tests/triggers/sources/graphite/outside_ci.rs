//! The real Graphite, for which CI has no time.

use serde_json::json;

use crate::support::{Row, Scripted, World};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn real_graphite() {
    let world = World::start().await;
    let server = Scripted::start(&world, "graphite/graphite", &[]).await;
    let trigger = world
        .example("graphite")
        .with(json!({"serverAddress": server.url, "queryTime": "-30min"}));
    trigger
        .reads(json!({"query": "sumSeries(orders, others)"}), 14.0)
        .await;
    trigger.is_empty(json!({"query": "missing"})).await;
    trigger
        .fails(json!({"query": "o*"}), "several series")
        .await;
    trigger
        .fails(json!({"queryTime": "-10s"}), "raise queryTime")
        .await;
    Row {
        peer: "real Graphite",
        tls: json!({"serverAddress": server.tls_url}),
        ..Row::new(&trigger, &server.relay, "activationThreshold", "")
    }
    .check()
    .await;
}

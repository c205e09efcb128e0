//! The real Solr, for which CI has no time.

use serde_json::json;

use crate::support::{Row, Scripted, World};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn real_solr() {
    let world = World::start().await;
    let server = Scripted::start(&world, "solr/solr", &[]).await;
    let trigger = world.example("solr").with(json!({"host": server.url}));
    trigger.comes_to(0.0).await;
    server
        .post(
            "/solr/orders/update?commit=true",
            (0..7).map(|id| json!({"id": id})).collect(),
        )
        .await;
    trigger
        .reads(json!({"query": "+id:[1 TO 3] -id:2"}), 2.0)
        .await;
    trigger.fails(json!({"query": "missing:1"}), "400").await;
    Row {
        peer: "real Solr",
        tls: json!({"host": server.tls_url}),
        ..Row::new(
            &trigger,
            &server.relay,
            "activationTargetQueryValue",
            "@password",
        )
    }
    .check()
    .await;
}

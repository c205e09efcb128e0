//! The real CouchDB, for which CI has no time.

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, Scripted, World};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn real_couchdb() {
    let world = World::start().await;
    let server = Scripted::start(&world, "couchdb/couchdb", &[]).await;
    server.put("/orders").await;
    for (state, count) in [("new", 7), ("done", 30)] {
        server
            .post(
                "/orders/_bulk_docs",
                json!({"docs": vec![json!({"state": state}); count]}),
            )
            .await;
    }
    let trigger = world
        .example("couchdb")
        .with(json!({"connectionString": server.url}));
    let done = json!({"state": "done"});
    let unlimited = trigger.with(json!({"query": {"selector": done}}));
    let reading = unlimited.poll().await.unwrap();
    assert_eq!(reading.values[0].as_f64(), 25.0);
    assert!(reading.incomplete.is_some());
    trigger
        .reads(json!({"query": {"selector": done, "limit": 100}}), 30.0)
        .await;
    let url = format!("http://neap:{SECRET}@{}", server.address);
    Row {
        peer: "real CouchDB",
        tls: json!({"connectionString": server.tls_url}),
        ..Row::new(&trigger, &server.relay, "activationQueryValue", "@password")
    }
    .login("URL", json!({"connectionString": url, "@password": ""}))
    .check()
    .await;
}

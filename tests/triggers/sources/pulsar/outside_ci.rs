//! The real Pulsar, for which CI has no time.

use std::process::Stdio;

use neap_triggers::testing::Process;
use serde_json::json;

use crate::support::{Row, START, Scripted, World, java, partitioned, shared};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn real_pulsar() {
    let world = World::start().await;
    let server = Scripted::start(&world, "pulsar/pulsar", &[]).await;
    let topic = "persistent/public/default/orders";
    server
        .put(&format!("/admin/v2/{topic}/subscription/mail"))
        .await;
    let messages = vec![json!({"payload": "order"}); 7];
    server
        .post(
            &format!("/topics/{topic}"),
            json!({"producerName": "shop", "messages": messages}),
        )
        .await;
    let trigger = world
        .example("pulsar")
        .with(json!({"adminURL": server.url}));
    trigger.comes_to(7.0).await;
    trigger
        .fails(json!({"subscription": "other"}), "no such")
        .await;
    trigger
        .fails(json!({"isPartitionedTopic": true}), "404")
        .await;
    trigger
        .counts(json!({}), shared(START + 7, START, 7, 0))
        .await;
    let mut consumers = java("NEAP_PULSAR");
    consumers.args([
        "sources/pulsar/UsePulsar.java",
        &format!("http://{}", server.address),
    ]);
    let _consumers = Process(consumers.stdout(Stdio::null()).spawn().unwrap());
    let (end, committed) = (2 * START + 5, 2 * START + 2);
    for (kind, expected) in [
        ("Shared", shared(end, committed, 2, 1)),
        ("Key_Shared", shared(end, committed, 2, 1)),
        (
            "Failover",
            partitioned(&[(START + 2, START + 4), (START, START + 1)]),
        ),
        ("Exclusive", partitioned(&[(committed, end)])),
    ] {
        let fields = json!({"topic": "persistent://public/default/jobs", "isPartitionedTopic": true, "subscription": format!("{kind} workers")});
        trigger.counts(fields, expected).await;
    }
    Row {
        peer: "real Pulsar",
        tls: json!({"adminURL": server.tls_url}),
        ..Row::new(
            &trigger,
            &server.relay,
            "activationMsgBacklogThreshold",
            "@password",
        )
    }
    .check()
    .await;
}

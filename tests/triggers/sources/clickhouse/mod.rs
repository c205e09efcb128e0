//! Neap against the real ClickHouse.

use std::process::Command;

use neap_triggers::testing::program;
use serde_json::json;

use crate::support::{
    Front, Relay, Row, World, configure, start, unused_address, with_certificate,
};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_clickhouse() {
    let (world, address) = (World::start().await, unused_address());
    let mut command = Command::new(program(&["clickhouse-server"]).unwrap());
    command.current_dir(&world.directory).arg(format!(
        "--config-file={}",
        configure(&world, "clickhouse/clickhouse.xml", address)
    ));
    let http = unused_address();
    command.args(["--", &format!("--http_port={}", http.port())]);
    let _server = start(&mut command, address).await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let select = |what| json!({"query": format!("SELECT {what}")});
    let trigger = world
        .example("clickhouse")
        .with(select("count() FROM numbers(7)"))
        .with(json!({"host": address.ip(), "port": relay.address.port()}));
    let over_http =
        |password| json!({"@connectionString": format!("http://neap:{password}@{http}/default")});
    trigger.fails(over_http("wrong"), "login: ").await;
    for trigger in [&trigger, &trigger.with(over_http("s3cret"))] {
        for (what, value) in [
            ("toNullable(2.5)", 2.5),
            ("toDecimal64(2.25, 2)", 2.25),
            ("300 - number FROM numbers(500)", 300.0),
        ] {
            trigger.reads(select(what), value).await;
        }
        for what in ["nullIf(1, 1)", "1 WHERE 0"] {
            trigger.is_empty(select(what)).await;
        }
        trigger.fails(select("'a'"), "with a number").await;
    }
    let url = format!(
        "clickhouse://neap:s3cret@{}/default?secure=true",
        tls.address
    );
    Row {
        peer: "real ClickHouse",
        tls: with_certificate(json!({"@connectionString": url})),
        ..Row::new(&trigger, &relay, "activationTargetQueryValue", "@password")
    }
    .check()
    .await;
}

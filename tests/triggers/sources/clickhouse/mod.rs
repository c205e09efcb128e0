//! Neap against the real ClickHouse.

use std::process::Command;

use neap_triggers::testing::program;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::support::{
    Front, Relay, Row, Trigger, World, configure, start, unused_address, with_certificate,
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
        for what in ["NULL", "nullIf(1, 1)", "1 WHERE 0"] {
            trigger.is_empty(select(what)).await;
        }
        trigger.fails(select("'a'"), "with a number").await;
    }
    // Without the relay, which would hide what the server does about a closed connection.
    for (scheme, server) in [("clickhouse", address), ("http", http)] {
        let url = format!("{scheme}://reader:s3cret@{server}/default");
        check_cancellation(&trigger.with(json!({"@connectionString": url}))).await;
    }
    let url = format!(
        "clickhouse://neap:s3cret@{}/default?secure=true",
        tls.address
    );
    Row {
        peer: "real ClickHouse 18",
        tls: with_certificate(json!({"@connectionString": url})),
        ..Row::new(&trigger, &relay, "activationTargetQueryValue", "@password")
    }
    .check()
    .await;
}

async fn check_cancellation(trigger: &Trigger) {
    let endless = "SELECT sum(sleep(0.1)) FROM system.numbers";
    let running = format!("SELECT count() FROM system.processes WHERE query = '{endless}'");
    let [endless, running] = [endless, &running].map(|query| trigger.with(json!({"query": query})));
    // Drops the poll as its timeout would, but only once the server runs the query.
    tokio::select! {
        result = endless.poll() => panic!("the query has ended: {result:?}"),
        () = running.comes_to(1.0) => {}
    }
    running.comes_to(0.0).await;
}

/// The real server is too old for these. A fake sends the columns as ClickHouse 26.9 encodes them.
#[tokio::test]
async fn columns_of_materialized_views_are_numbers() {
    const HELLO: &[u8] = b"\0\x04fake\x1a\x09\xc5\xa7\x03\x03UTC";
    const ONE_CELL: &[u8] = b"\x01\0\x01\0\x02\xff\xff\xff\xff\0\x01\x01\x01a";
    const END: &[u8] = b"\x05";
    let world = World::start().await;
    for (arguments, cell, value) in [
        ("sum, UInt64", &7_u64.to_le_bytes()[..], 7.0),
        ("any, Nullable(UInt8)", &[0, 7], 7.0),
        ("max, Decimal(18, 2)", &225_u64.to_le_bytes(), 2.25),
    ] {
        let kind = format!("SimpleAggregateFunction({arguments})");
        let length = [u8::try_from(kind.len()).unwrap()];
        let answers = [HELLO, ONE_CELL, &length, kind.as_bytes(), cell, END].concat();
        let address = unused_address();
        let listener = TcpListener::bind(address).await.unwrap();
        let fake = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(&answers).await.unwrap();
            stream
        };
        let trigger = world.example("clickhouse");
        let fields = json!({"host": address.ip(), "port": address.port()});
        let _open = tokio::join!(fake, trigger.reads(fields, value));
    }
}

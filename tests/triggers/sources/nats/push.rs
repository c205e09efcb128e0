//! Push from the real NATS server, for a stream that is a work queue.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::fakes::SECRET;
use crate::support::{AUTHORITY, World, installed, python, run, start, unused_address};

/// Publishes a message with a header, which the server has to leave out for Neap.
async fn publish(server: SocketAddr) {
    let login = json!({"user": "neap", "pass": SECRET, "headers": true});
    let mut stream = TcpStream::connect(server).await.unwrap();
    let commands =
        format!("CONNECT {login}\r\nHPUB orders 18 22\r\nNATS/1.0\r\na: b\r\n\r\nwork\r\nPING\r\n");
    stream.write_all(commands.as_bytes()).await.unwrap();
    let mut lines = BufReader::new(stream).lines();
    while lines.next_line().await.unwrap().unwrap() != "PONG" {}
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_nats_with_push() {
    let (world, monitoring, clients) = (World::start().await, unused_address(), unused_address());
    let config = json!({
        "listen": clients, "http": monitoring, "jetstream": {"store_dir": world.path("data")}, "allow_non_tls": true,
        "tls": {
            "cert_file": world.write("cert", &AUTHORITY.server.cert), "key_file": world.write("key", &AUTHORITY.server.key),
            "timeout": 180,
        },
        "authorization": {"timeout": 180, "users": [
            {"user": "neap", "password": SECRET},
            {"user": "reader", "password": SECRET, "permissions": {"subscribe": "orders", "publish": {"deny": ">"}}},
            {"user": "stranger", "password": SECRET, "permissions": {"subscribe": "mails"}},
        ]},
    });
    let config = world.write("config", &format!("{config:#}"));
    let _server = start(
        Command::new(installed("NEAP_NATS")).args(["-c", &config]),
        clients,
    )
    .await;
    run(python("nats/fill_nats.py").arg(format!("nats://neap:{SECRET}@{clients}")));
    let trigger = world
        .example("nats-jetstream")
        .with(json!({"natsServerMonitoringEndpoint": monitoring, "@pushUsername": "reader", "@pushPassword": SECRET}))
        .with_push(json!({"pushServer": clients}));
    let tls = format!("tls://{clients}");
    for (fields, expected) in [
        (json!({"@pushPassword": "wrong"}), "login: "),
        (json!({"@pushUsername": "stranger"}), "may not subscribe"),
        (json!({"@allowedHosts": monitoring}), "allowed-hosts"),
    ] {
        trigger.push_fails(fields, expected).await;
    }
    trigger
        .distrusting()
        .push_fails(json!({"pushServer": tls}), "TLS: ")
        .await;
    let mut following = trigger
        .follow(json!({"pushServer": tls, "@pushCa": AUTHORITY.ca}))
        .await;
    following
        .reacts("nats-jetstream", async |_| publish(clients).await)
        .await;
}

//! Neap against the real beanstalkd.

use std::process::Command;

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;

use crate::support::{Front, Relay, Row, START, World, shared, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_beanstalkd() {
    let (world, address) = (World::start().await, unused_address());
    let _server = start(
        Command::new("beanstalkd").args([
            format!("-l{}", address.ip()),
            format!("-p{}", address.port()),
        ]),
        address,
    )
    .await;
    let mut producer = tokio::net::TcpStream::connect(address).await.unwrap();
    let jobs =
        "use orders\r\nput 0 900 60 1\r\nx\r\n".to_owned() + &"put 0 0 60 1\r\nx\r\n".repeat(7);
    producer.write_all(jobs.as_bytes()).await.unwrap();
    let relay = Relay::start(Front::Plain, address).await;
    let trigger = world
        .example("beanstalkd")
        .with(json!({"server": relay.address}));
    trigger.comes_to(7.0).await;
    trigger.reads(json!({"includeDelayed": true}), 8.0).await;
    trigger.reads(json!({"tube": "unused"}), 0.0).await;
    trigger
        .fails(json!({"tube": "a\r\nkick 1"}), "without spaces")
        .await;
    Row {
        peer: "real beanstalkd",
        tls: Value::Null,
        ..Row::new(&trigger, &relay, "activationValue", "")
    }
    .check()
    .await;
    trigger.is_cheap(1, &relay).await;
    trigger
        .counts(json!({"tube": "unused"}), shared(START, 0, 0, 0))
        .await;
    let work = "watch orders\r\nreserve\r\ndelete 2\r\nreserve\r\nbury 3 0\r\nreserve\r\n";
    producer.write_all(work.as_bytes()).await.unwrap();
    trigger.counts(json!({}), shared(START + 7, 2, 4, 1)).await;
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_beanstalkd_after_a_restart() {
    let world = World::start().await;
    // The second server takes over the three delayed jobs, and counts only the new one in its total.
    for (delayed, expected) in [
        (3, shared(START + 1, 0, 1, 0)),
        (0, shared(START - 2, 0, 2, 0)),
    ] {
        let address = unused_address();
        let mut command = Command::new("beanstalkd");
        command.args([
            format!("-l{}", address.ip()),
            format!("-p{}", address.port()),
            format!("-b{}", world.path("")),
        ]);
        let _server = start(&mut command, address).await;
        let mut producer = tokio::net::TcpStream::connect(address).await.unwrap();
        let later = "put 0 900 60 1\r\nx\r\n".repeat(delayed);
        let jobs = format!("use orders\r\n{later}put 0 0 60 1\r\nx\r\n");
        producer.write_all(jobs.as_bytes()).await.unwrap();
        let trigger = world.example("beanstalkd");
        trigger.counts(json!({"server": address}), expected).await;
    }
}

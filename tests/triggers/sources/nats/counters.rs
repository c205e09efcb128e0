//! The counters of a consumer on the real NATS server.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::support::{World, installed, shared, start, unused_address};

struct Client(BufReader<TcpStream>);

impl Client {
    async fn connect(server: SocketAddr) -> Self {
        let mut stream = TcpStream::connect(server).await.unwrap();
        let greeting = b"CONNECT {\"verbose\":false}\r\nSUB inbox 1\r\n";
        stream.write_all(greeting).await.unwrap();
        Self(BufReader::new(stream))
    }

    /// Waits for the answer. If that is a delivery, returns the subject for its acknowledgement.
    async fn request(&mut self, subject: &str, body: &str) -> String {
        let request = format!("PUB {subject} inbox {}\r\n{body}\r\n", body.len());
        self.0.write_all(request.as_bytes()).await.unwrap();
        let mut line = String::new();
        while !line.starts_with("MSG ") {
            line.clear();
            assert_ne!(self.0.read_line(&mut line).await.unwrap(), 0);
        }
        line.split(' ').nth(3).unwrap().to_owned()
    }

    async fn create_consumer(&mut self, name: &str) {
        let config = json!({"durable_name": name, "ack_policy": "explicit", "filter_subject": "new", "ack_wait": 1_u64 << 40});
        let body = json!({"stream_name": "orders", "config": config}).to_string();
        let subject = format!("$JS.API.CONSUMER.DURABLE.CREATE.orders.{name}");
        self.request(&subject, &body).await;
    }

    async fn take(&mut self) -> String {
        self.request("$JS.API.CONSUMER.MSG.NEXT.orders.mail", "1")
            .await
    }
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_nats_with_counters() {
    let (world, monitoring, clients) = (World::start().await, unused_address(), unused_address());
    let config = json!({"listen": clients, "http": monitoring, "jetstream": {"store_dir": world.path("data")}});
    let config = world.write("config", &format!("{config:#}"));
    let mut command = Command::new(installed("NEAP_NATS"));
    let _server = start(command.args(["-c", &config]), clients).await;
    let mut client = Client::connect(clients).await;
    let stream = json!({"name": "orders", "subjects": ["new", "other"], "storage": "memory"});
    client
        .request("$JS.API.STREAM.CREATE.orders", &stream.to_string())
        .await;
    client.create_consumer("mail").await;
    for subject in ["new", "other"].repeat(7) {
        client.request(subject, "work").await;
    }
    let trigger = world
        .example("nats-jetstream")
        .with(json!({"natsServerMonitoringEndpoint": monitoring}));
    trigger.counts(json!({}), shared(7, 0, 7, 0)).await;

    // The first message stays unfinished, so the floor of the acknowledgements does not move.
    let first = client.take().await;
    for _ in 0..2 {
        let delivery = client.take().await;
        client.request(&delivery, "+ACK").await;
    }
    trigger.counts(json!({}), shared(7, 2, 4, 1)).await;

    client.request(&first, "-NAK").await;
    client.take().await;
    trigger.counts(json!({}), shared(8, 3, 4, 1)).await;

    for number in 0..40 {
        client.create_consumer(&format!("other{number}")).await;
    }
    assert_eq!(trigger.cheap_commands().await, 3, "the report has grown");
    for number in 0..20 {
        let name = format!("bucket{number}");
        let stream = json!({"name": name, "storage": "memory"}).to_string();
        let subject = format!("$JS.API.STREAM.CREATE.{name}");
        client.request(&subject, &stream).await;
    }
    assert_eq!(trigger.cheap_commands().await, 4, "streams are listed too");
}

//! `rabbitmq` against the real server, with both protocols.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;

use neap_triggers::testing::Process;
use neap_units::QueueCounters::Depth;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::fakes::SECRET;
use crate::support::{
    AUTHORITY, Front, Relay, Row, World, eventually, installed, shared, start, unused_address,
};

async fn start_rabbitmq(
    world: &World,
    [amqp, amqps, http, stomp]: [SocketAddr; 4],
) -> [Process; 2] {
    let (ca, cert, key) = (
        world.path("ca"),
        world.write("cert", &AUTHORITY.server.cert),
        world.write("key", &AUTHORITY.server.key),
    );
    let (host, port) = (http.ip(), http.port());
    let config = format!(
        "listeners.tcp.1 = {amqp}
        listeners.ssl.1 = {amqps}
        stomp.listeners.tcp.1 = {stomp}
        management.tcp.ip = {host}
        management.tcp.port = {port}
        collect_statistics_interval = 500
        disk_free_limit.absolute = 1
        default_user = neap
        default_pass = {SECRET}
        ssl_options.cacertfile = {ca}
        ssl_options.certfile = {cert}
        ssl_options.keyfile = {key}
        ssl_options.verify = verify_peer
        ssl_options.fail_if_no_peer_cert = false
        ssl_cert_login_from = common_name
        auth_mechanisms.1 = PLAIN
        auth_mechanisms.2 = EXTERNAL\n"
    );
    // Erlang insists on 127.0.0.1, so these two ports depend on the process. It would leave its own epmd running.
    let epmd_port = 26_000 + 2 * (std::process::id() % 1_000) as u16;
    let programs = PathBuf::from(installed("NEAP_RABBITMQ")).with_file_name("");
    let mut epmd = Command::new(programs.join("epmd"));
    epmd.args(["-address", "127.0.0.1", "-port", &epmd_port.to_string()]);
    let epmd = start(&mut epmd, (Ipv4Addr::LOCALHOST, epmd_port).into()).await;
    let mut command = Command::new(programs.join("../lib/rabbitmq/sbin/rabbitmq-server"));
    command
        .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
        .current_dir(&world.directory)
        .envs(
            ["HOME", "RABBITMQ_MNESIA_BASE", "RABBITMQ_LOG_BASE"]
                .map(|name| (name, world.directory.path())),
        )
        // Makes the script replace itself with the server.
        .env("RUNNING_UNDER_SYSTEMD", "true")
        .env("ERL_EPMD_PORT", epmd_port.to_string())
        .env("RABBITMQ_DIST_PORT", (epmd_port + 1).to_string())
        .env("RABBITMQ_NODENAME", "neap@localhost")
        .env(
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
            "-kernel inet_dist_use_interface {127,0,0,1}",
        )
        .env(
            "RABBITMQ_CONFIG_FILE",
            world.write("rabbitmq.conf", &config),
        )
        .env(
            "RABBITMQ_ENABLED_PLUGINS_FILE",
            world.write(
                "plugins",
                "[rabbitmq_management,rabbitmq_auth_mechanism_ssl,rabbitmq_random_exchange,rabbitmq_stomp].",
            ),
        );
    [start(&mut command, amqps).await, epmd]
}

async fn post(world: &World, api: SocketAddr, path: &str, body: &Value) -> bool {
    let http = world
        .network()
        .http("RabbitMQ", &neap_connect::TlsOptions::default())
        .unwrap();
    let request = http
        .post(format!("http://neap:{SECRET}@{api}/api/{path}"))
        .json(body);
    http.send(request)
        .await
        .is_ok_and(|response| response.status().is_success())
}

async fn publish(world: &World, api: SocketAddr) {
    let message = json!({"properties": {}, "routing_key": "orders", "payload": "work", "payload_encoding": "string"});
    assert!(post(world, api, "exchanges/%2F/shop/publish", &message).await);
}

async fn fill(world: &World, api: SocketAddr) {
    let exchange = |name, kind| json!({"name": name, "type": kind, "durable": false, "auto_delete": false, "arguments": {}});
    let definitions = json!({
        "queues": [{"name": "orders", "durable": true, "auto_delete": false, "arguments": {}}],
        "exchanges": [exchange("shop", "direct"), exchange("lottery", "x-random")],
        "bindings": [{"source": "shop", "destination": "orders", "destination_type": "queue", "routing_key": "orders", "arguments": {}}],
        // If this applied to Neap's queue, it would reject messages, or add its copies to the orders.
        "policies": [{"name": "all", "pattern": ".*", "apply-to": "queues", "priority": 0, "definition": {
            "overflow": "reject-publish-dlx", "dead-letter-exchange": "", "dead-letter-routing-key": "orders",
        }}],
    });
    eventually("the queue is created", async || {
        post(world, api, "definitions/%2F", &definitions).await
    })
    .await;
    for _ in 0..7 {
        publish(world, api).await;
    }
}

/// Gives the queue `jobs` seven messages, acknowledges one and keeps two for as long as the connection lasts. It uses
/// STOMP, which is plain text.
async fn work(server: SocketAddr) -> BufReader<TcpStream> {
    let mut stream = BufReader::new(TcpStream::connect(server).await.unwrap());
    let frames = [
        format!("CONNECT\naccept-version:1.2\nhost:/\nlogin:neap\npasscode:{SECRET}\n\n\0"),
        "SEND\ndestination:/queue/jobs\n\nwork\0".repeat(7),
        "SUBSCRIBE\nid:1\ndestination:/queue/jobs\nack:client-individual\nprefetch-count:2\n\n\0"
            .to_owned(),
    ];
    stream.write_all(frames.concat().as_bytes()).await.unwrap();
    let mut line = String::new();
    while !line.starts_with("ack:") {
        line.clear();
        assert_ne!(stream.read_line(&mut line).await.unwrap(), 0);
    }
    let acknowledgement = format!("ACK\n{}\n\0", line.replacen("ack", "id", 1));
    stream.write_all(acknowledgement.as_bytes()).await.unwrap();
    stream
}

async fn check_counters(world: &World, amqp: SocketAddr, api: SocketAddr) {
    let fields = json!({"host": format!("http://neap:{SECRET}@{api}/"), "queueName": "jobs"});
    let trigger = world.trigger("rabbitmq", fields);
    let rate = json!({"mode": "MessageRate", "value": 1});
    let largest = json!({"queueName": "jobs|orders", "useRegex": true, "operation": "max"});
    for (fields, expected) in [
        (json!({}), shared(7, 1, 4, 2)),
        (rate, shared(7, 1, 4, 2)),
        (largest, shared(14, 1, 11, 2)),
        // Nothing has been delivered from it.
        (json!({"queueName": "orders"}), Depth(7)),
        (
            json!({"host": format!("amqp://neap:{SECRET}@{amqp}/")}),
            Depth(4),
        ),
    ] {
        trigger.counts(fields, expected).await;
    }
}

async fn check_queue_types(world: &World, amqp: SocketAddr, api: SocketAddr) {
    let kinds = ["quorum", "stream"];
    for kind in kinds {
        let queue = json!({"name": kind, "durable": true, "auto_delete": false, "arguments": {"x-queue-type": kind}});
        assert!(post(world, api, "definitions/%2F", &json!({"queues": [queue]})).await);
        let message = json!({"properties": {}, "routing_key": kind, "payload": "work", "payload_encoding": "string"});
        for _ in 0..3 {
            assert!(post(world, api, "exchanges/%2F/amq.default/publish", &message).await);
        }
    }
    for kind in kinds {
        for (scheme, server) in [("amqp", amqp), ("http", api)] {
            let fields =
                json!({"host": format!("{scheme}://neap:{SECRET}@{server}/"), "queueName": kind});
            world.trigger("rabbitmq", fields).comes_to(3.0).await;
        }
    }
}

async fn check_push(world: &World, amqp: SocketAddr, api: SocketAddr) {
    let fields = json!({"host": format!("amqp://neap:{SECRET}@{amqp}/"), "queueName": "orders"});
    let trigger = world
        .trigger("rabbitmq", fields)
        .with_push(json!({"pushExchange": "shop"}));
    // The second attempt shows that the first one has not created it.
    for _ in 0..2 {
        trigger
            .push_fails(
                json!({"pushExchange": "missing"}),
                "an exchange that exists",
            )
            .await;
    }
    trigger
        .push_fails(
            json!({"pushExchange": "lottery"}),
            "must have the type direct",
        )
        .await;
    trigger
        .follow(json!({"pushExchange": "amq.topic", "pushExchangeType": "topic"}))
        .await;
    let mut following = trigger.follow(json!({})).await;
    following
        .reacts("rabbitmq", async |_| publish(world, api).await)
        .await;
    let before = trigger.value().await;
    for _ in 0..20 {
        publish(world, api).await;
    }
    assert_eq!(
        following.next_value().await,
        before + 20.0,
        "none is lost or doubled"
    );
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn rows_of_rabbitmq() {
    let world = World::start().await.trusting("rabbit.example.com");
    let addresses @ [amqp, amqps, http, stomp] = [(); 4].map(|()| unused_address());
    let _server = start_rabbitmq(&world, addresses).await;
    fill(&world, http).await;
    let _worker = work(stomp).await;
    let https = Relay::start(Front::Tls, http).await.address;
    for (scheme, plain, secure) in [("amqp", amqp, amqps), ("http", http, https)] {
        let relay = Relay::start(Front::Plain, plain).await;
        let host = format!("{scheme}://neap:{SECRET}@{}/", relay.address);
        let trigger = world.trigger("rabbitmq", json!({"host": host, "queueName": "orders"}));
        let is_counted = async || {
            trigger
                .poll()
                .await
                .is_ok_and(|reading| reading.values[0].as_f64() == 7.0)
        };
        eventually("the statistics have all messages", is_counted).await;
        trigger.fails(json!({"queueName": "missing"}), "404").await;
        let mut logins = json!({
            "URL": {},
            "fields": {"host": format!("{scheme}://other:wrong@{plain}/%2F"), "@username": "neap", "@password": SECRET},
        });
        if scheme == "amqp" {
            trigger.is_cheap(1, &relay).await;
            let missing = trigger.with(json!({"queueName": "missing"}));
            assert_eq!(missing.cheap_commands().await, 0);
            trigger
                .fails(json!({"vhostName": "missing"}), "virtual host")
                .await;
            logins["certificate"] = json!({
                "host": format!("amqps://{secure}"), "@tls": "enable",
                "@ca": AUTHORITY.ca, "@cert": AUTHORITY.client.cert, "@key": AUTHORITY.client.key,
            });
        } else {
            assert_eq!(trigger.cheap_commands().await, 0);
            logins["azure-workload (fake)"] = json!({
                "host": "https://rabbit.example.com", "@provider": "azure-workload", "@workloadIdentityResource": "api://rabbit",
            });
        }
        let tls = json!({"host": format!("{scheme}s://neap:{SECRET}@{secure}"), "@tls": "enable", "@ca": AUTHORITY.ca});
        Row {
            peer: &format!("real RabbitMQ 4 over {scheme}"),
            trigger: &trigger,
            relay: &relay,
            value: 7.0,
            inactive: json!({"activationValue": 7}),
            logins,
            wrong_login: json!({"@username": "neap", "@password": "wrong"}),
            tls,
        }
        .check()
        .await;
    }
    check_counters(&world, amqp, http).await;
    check_queue_types(&world, amqp, http).await;
    check_push(&world, amqp, http).await;
}

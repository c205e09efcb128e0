//! The six triggers of Redis against the real Valkey. The driver's own tests have failovers and several nodes.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use neap_triggers::testing::{Process, free_port, host};
use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{
    AUTHORITY, Front, Relay, Row, World, eventually, installed, run, start, unused_address,
};

async fn start_redis(world: &World, config: &str, arguments: &[&str]) -> (Process, SocketAddr) {
    let address = unused_address();
    let (host, port) = (address.ip(), address.port());
    let config = world.write(
        &format!("{port}.conf"),
        &format!("bind {host}\nport {port}\nrequirepass {SECRET}\n{config}"),
    );
    let mut command = Command::new(installed("NEAP_VALKEY"));
    (
        start(
            command
                .current_dir(&world.directory)
                .arg(config)
                .args(arguments),
            address,
        )
        .await,
        address,
    )
}

fn call(server: SocketAddr, command: &str) -> String {
    let client = PathBuf::from(installed("NEAP_VALKEY")).with_file_name("valkey-cli");
    run(Command::new(client)
        .args(["-u", &format!("redis://default:{SECRET}@{server}")])
        .args(command.split(' ')))
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn rows_of_redis() {
    let world = World::start().await;
    // A cluster of one node also answers clients that know nothing of clusters.
    let (_server, server) = start_redis(
        &world,
        &format!("cluster-enabled yes\ncluster-port {}", free_port()),
        &[],
    )
    .await;
    call(server, "CLUSTER ADDSLOTSRANGE 0 16383");
    eventually("the cluster is up", async || {
        call(server, "CLUSTER INFO").contains("cluster_state:ok")
    })
    .await;
    call(server, "ACL SETUSER reader on >other ~* +@all");
    call(server, "-r 7 RPUSH list work");
    call(server, "-r 7 XADD stream * job work");
    let relay = Relay::start(Front::Plain, server).await;
    let server_tls = Relay::start(Front::MutualTls, server).await.address;

    // With a quorum of two, the only sentinel never replaces a master.
    let masters = [("plain", relay.address), ("secure", server_tls)];
    let masters =
        masters.map(|(name, at)| format!("sentinel monitor {name} {} {} 2\n", at.ip(), at.port()));
    let (_sentinel, sentinel) = start_redis(&world, &masters.concat(), &["--sentinel"]).await;
    let sentinel_tls = Relay::start(Front::MutualTls, sentinel).await.address;

    for (deployment, plain, secure) in [
        ("redis", relay.address, server_tls),
        ("redis-cluster", relay.address, server_tls),
        ("redis-sentinel", sentinel, sentinel_tls),
    ] {
        let fields = json!({
            "address": plain, "listName": "list", "stream": "stream", "@password": SECRET,
            "sentinelMaster": "plain", "@sentinelPassword": SECRET,
        });
        let tls = json!({
            "address": secure, "sentinelMaster": "secure", "@tls": "enable",
            "@ca": AUTHORITY.ca, "@cert": AUTHORITY.client.cert, "@key": AUTHORITY.client.key,
        });
        for (suffix, activation) in [
            ("", "activationListLength"),
            ("-streams", "activationLagCount"),
        ] {
            let logins = json!({"password": {}, "user": {"@username": "reader", "@password": "other"}, "certificate": tls});
            Row {
                peer: "real Valkey 9",
                trigger: &world.trigger(&format!("{deployment}{suffix}"), fields.clone()),
                relay: &relay,
                value: 7.0,
                inactive: json!({activation: 7}),
                logins,
                wrong_login: json!({"@password": "wrong"}),
                tls: tls.clone(),
            }
            .check()
            .await;
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn rows_of_redis_with_push() {
    let world = World::start().await;
    let (_server, server) = start_redis(&world, "", &[]).await;
    let fields = json!({"address": server, "databaseIndex": 3, "listName": "list", "stream": "stream", "@password": SECRET});
    for (name, events, command) in [
        ("redis", "Kl", "-n 3 RPUSH list work"),
        ("redis-streams", "Kt", "-n 3 XADD stream * job work"),
    ] {
        let trigger = world
            .trigger(name, fields.clone())
            .with_push(json!({"pushKeyspaceEvents": true}));
        trigger
            .push_fails(json!({}), "notify-keyspace-events must have K and one of")
            .await;
        call(
            server,
            &format!("CONFIG SET notify-keyspace-events {events}"),
        );
        call(
            server,
            "ACL SETUSER reader on >other ~* resetchannels +@all -config",
        );
        let reader = json!({"@username": "reader", "@password": "other"});
        trigger.push_fails(reader.clone(), "NOPERM").await;
        call(server, "ACL SETUSER reader allchannels");
        trigger
            .follow(reader)
            .await
            .reacts(name, async |_| drop(call(server, command)))
            .await;
    }
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn rows_of_redis_with_push_from_the_node_that_has_the_key() {
    let (world, host, bus) = (World::start().await, host(), free_port());
    let config = |bus| {
        format!(
            "notify-keyspace-events KA
            cluster-enabled yes
            cluster-port {bus}
            cluster-config-file {bus}.nodes
            cluster-announce-ip {host}"
        )
    };
    let (_owner, owner) = start_redis(&world, &config(bus), &[]).await;
    let (_other, other) = start_redis(&world, &config(free_port()), &[]).await;
    call(owner, "CLUSTER ADDSLOTSRANGE 0 16383");
    call(
        other,
        &format!("CLUSTER MEET {host} {} {bus}", owner.port()),
    );
    let fields = json!({"address": other, "listName": "list", "@password": SECRET, "pushKeyspaceEvents": true});
    let trigger = world.trigger("redis-cluster", fields);
    trigger.comes_to(0.0).await;
    let add = async |_| drop(call(owner, "RPUSH list work"));
    trigger
        .follow(json!({}))
        .await
        .reacts("redis-cluster", add)
        .await;
}

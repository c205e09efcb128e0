//! Neap against the real etcd.

use std::process::Command;

use serde_json::json;

use crate::support::{
    Front, Relay, Row, World, installed, run, start, unused_address, with_certificate,
};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_etcd() {
    let (world, address) = (World::start().await, unused_address());
    let url = format!("http://{address}");
    let mut command = Command::new(installed("NEAP_ETCD"));
    command
        .current_dir(&world.directory)
        .args([
            "--listen-client-urls",
            &url,
            "--advertise-client-urls",
            &url,
        ])
        .arg(format!("--listen-peer-urls=http://{}", unused_address()));
    let _server = start(&mut command, address).await;
    let etcdctl = |line: &str| {
        run(Command::new(installed("NEAP_ETCD") + "ctl")
            .args([
                "--command-timeout=3m",
                "--dial-timeout=3m",
                "--endpoints",
                &url,
            ])
            .args(line.split(' ')))
    };
    for line in [
        "put orders 7",
        "user add root:s3cret",
        "user grant-role root root",
        "auth enable",
    ] {
        etcdctl(line);
    }
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let endpoints = format!("{},{}", unused_address(), relay.address);
    let trigger = world
        .example("etcd")
        .with(json!({"endpoints": endpoints, "@username": "root"}));
    trigger
        .fails(json!({"watchKey": "missing"}), "no such key")
        .await;
    trigger
        .fails(json!({"@allowedHosts": "etcd.shop"}), "allowed-hosts")
        .await;
    let secure = with_certificate(json!({"endpoints": tls.address, "@tls": "enable"}));
    Row {
        peer: "real etcd",
        tls: secure,
        ..Row::new(&trigger, &relay, "activationValue", "@password")
    }
    .check()
    .await;

    // This revokes the token of the open connection.
    etcdctl("--user=root:s3cret auth disable");
    etcdctl("auth enable");
    assert_eq!(trigger.value().await, 7.0);

    let put = async |value| drop(etcdctl(&format!("--user=root:s3cret put orders {value}")));
    trigger.follow(json!({})).await.reacts("etcd", put).await;
}

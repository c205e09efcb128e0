//! The triggers on databases and search engines.

use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine};
use neap_triggers::testing::polled;
use serde_json::json;
use tokio::sync::Notify;

use crate::fakes::SECRET;
use crate::support::{
    AUTHORITY, DEADLINE, Front, Relay, Row, World, installed, java, run, start, unused_address,
    with_certificate,
};

#[tokio::test]
async fn rows_of_databases_with_http() {
    let world = World::start().await;
    for (name, activation) in [
        ("arangodb", "activationQueryValue"),
        ("couchdb", "activationQueryValue"),
        ("solr", "activationTargetQueryValue"),
    ] {
        Row::new(&world.example(name), &world.proxy, activation, "@password")
            .check()
            .await;
    }
    let id = format!(
        "shop:{}",
        BASE64_STANDARD.encode("example.com:443$search$kibana")
    );
    let cloud = json!({"addresses": "", "@username": "", "@password": "", "@cloudID": id, "@apiKey": SECRET});
    Row::new(
        &world.example("elasticsearch"),
        &world.proxy,
        "activationTargetValue",
        "@password",
    )
    .login("apiKey", cloud)
    .check()
    .await;
}

#[tokio::test]
#[ignore = "triggers"]
async fn row_of_opensearch() {
    let (world, address) = (World::start().await, unused_address());
    let mut command = java("NEAP_OPENSEARCH");
    command.arg("servers/OpenSearch.java").args([
        world.path("home"),
        address.ip().to_string(),
        address.port().to_string(),
    ]);
    let _server = start(&mut command, address).await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::MutualTls, address).await,
    );
    let addresses = format!("http://{},http://{}", unused_address(), relay.address);
    let trigger = world
        .example("opensearch")
        .with(json!({"addresses": addresses}));
    trigger.comes_to(7.0).await;
    trigger.reads(json!({"query": "", "searchTemplateName": "by-state", "parameters": "state: done", "index": "orders;other*"}), 2.0).await;
    for field in ["index", "valueLocation"] {
        trigger
            .is_empty(json!({field: "missing", "ignoreNullValues": true}))
            .await;
    }
    trigger
        .fails(json!({"valueLocation": "missing"}), "empty")
        .await;
    let url = format!("https://{}", tls.address);
    let secure = json!({"addresses": url, "enableTLS": true, "@clientCert": AUTHORITY.client.cert, "@clientKey": AUTHORITY.client.key});
    let logins = json!({"certificate": secure, "password (fake)": {"addresses": "https://search.example.com"}});
    Row {
        peer: "real OpenSearch",
        logins,
        wrong_login: json!({"addresses": url}),
        tls: secure,
        ..Row::new(&trigger, &relay, "activationTargetValue", "")
    }
    .check()
    .await;
}

#[tokio::test]
#[ignore = "triggers"]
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

    let source = polled(&trigger.built.lock()).push_source().unwrap();
    let changed = Notify::new();
    let on_change = || changed.notify_one();
    let changing = async {
        changed.notified().await;
        etcdctl("--user=root:s3cret put orders 9");
        changed.notified().await;
    };
    tokio::select! {
        result = source.watch(&on_change) => panic!("the watch ended: {result:?}"),
        result = tokio::time::timeout(DEADLINE, changing) => result.expect("a change"),
    }
    assert_eq!(trigger.value().await, 9.0);
}

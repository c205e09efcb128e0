//! `gcp-storage` against an emulator.

use std::process::Command;

use neap_connect::TlsOptions;
use serde_json::json;

use crate::support::{Front, Relay, Row, World, installed, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn emulator_of_gcp_storage() {
    let (mut world, address) = (World::start().await, unused_address());
    let mut command = Command::new(installed("NEAP_GCP_STORAGE"));
    command
        .current_dir(&world.directory)
        .args(["start", "--in-memory", "--default-bucket=orders"])
        .args([
            format!("--host={}", address.ip()),
            format!("--port={}", address.port()),
        ]);
    let _server = start(&mut command, address).await;
    world.proxy = Relay::start(Front::Proxy, address).await;
    let client = world
        .network()
        .http("the emulator", &TlsOptions::default())
        .unwrap();
    for name in ["1", "2", "3", "4", "5", "old/1", "old/2"] {
        let url =
            format!("http://{address}/upload/storage/v1/b/orders/o?uploadType=media&name={name}");
        let upload = client
            .post(url)
            .header("content-type", "text/plain")
            .body("order");
        client.send(upload).await.unwrap().success().unwrap();
    }
    let trigger = world.example("gcp-storage");
    trigger.reads(json!({"blobPrefix": "old/"}), 2.0).await;
    trigger.reads(json!({"blobDelimiter": "/"}), 5.0).await;
    Row {
        peer: "gcp-storage-emulator",
        ..Row::new(&trigger, &world.proxy, "activationTargetObjectCount", "")
    }
    .check()
    .await;
}

//! Neap against the real Prometheus.

use std::process::Command;

use serde_json::json;

use crate::common::http::{auth_modes, url};
use crate::fakes::key_file;
use crate::support::{Front, Relay, Row, World, eventually, installed, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_prometheus() {
    let (world, address) = (World::start().await, unused_address());
    let mut command = Command::new(installed("NEAP_PROMETHEUS"));
    command.args([
        "--config.file=/dev/null",
        "--storage.tsdb.path",
        &world.path("data"),
    ]);
    let _server = start(
        command.arg(format!("--web.listen-address={address}")),
        address,
    )
    .await;
    let (relay, tls) = (
        Relay::start(Front::Plain, address).await,
        Relay::start(Front::Tls, address).await,
    );
    let fields = json!({"serverAddress": format!("http://{}", relay.address), "query": "vector(7)", "threshold": 5});
    let trigger = world.trigger("prometheus", fields);
    eventually("Prometheus is ready", async || trigger.poll().await.is_ok()).await;

    let mut logins = auth_modes(&world, "serverAddress").await;
    let google = "https://monitoring.googleapis.com";
    logins["Google key"] =
        json!({"serverAddress": google, "@GoogleApplicationCredentials": key_file()});
    for (provider, address) in [
        ("aws", "https://aps-workspaces.eu-west-1.amazonaws.com/neap"),
        (
            "azure-workload",
            "https://shop.prometheus.monitor.azure.com",
        ),
        ("gcp", google),
    ] {
        logins[provider] =
            json!({"serverAddress": address, "@provider": provider, "awsRegion": "eu-west-1"});
    }
    Row { peer: "real Prometheus, fake logins", trigger: &trigger, relay: &relay, value: 7.0, inactive: json!({"activationThreshold": 7}), logins, wrong_login: json!({"serverAddress": url("bearer"), "authModes": "bearer", "@token": "wrong"}), tls: json!({"serverAddress": format!("https://{}", tls.address)}) }.check().await;
}

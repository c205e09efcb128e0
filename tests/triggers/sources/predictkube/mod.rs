//! Neap against a fake of PredictKube.

pub(crate) mod fake;

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Front, Relay, Row, World, python, start, unused_address};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_predictkube() {
    let (mut world, address) = (World::start().await, unused_address());
    let _server = start(
        python("predictkube/fake_predictkube.py").arg(address.to_string()),
        address,
    )
    .await;
    world
        .example("predictkube")
        .fails(
            json!({"@allowedHosts": "history.example.com"}),
            "allowed-hosts",
        )
        .await;
    let untrusted = Relay::start(Front::Tls, address).await;
    world.variables.insert(
        "NEAP_PREDICTKUBE_URL",
        format!("https://{}", untrusted.address),
    );
    world.example("predictkube").fails(json!({}), "TLS: ").await;

    let relay = Relay::start(Front::Plain, address).await;
    world
        .variables
        .insert("NEAP_PREDICTKUBE_URL", format!("http://{}", relay.address));
    let trigger = world.example("predictkube");
    // The latest sample is 3.
    trigger.reads(json!({"predictHorizon": "2m"}), 3.0).await;
    trigger.is_empty(json!({"query": "nothing"})).await;
    Row {
        inactive: json!({"activationThreshold": 3}),
        wrong_login: json!({"@apiKey": "a.b.c"}),
        ..Row::new(&trigger, &relay, "", "@password")
    }
    .login(
        "bearer",
        json!({"authModes": "bearer", "@bearerToken": SECRET}),
    )
    .check()
    .await;
}

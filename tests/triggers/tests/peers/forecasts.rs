//! The triggers on predictions against fakes.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use neap_triggers::PollCall;
use neap_triggers::testing::polled;
use neap_units::clock::{Clock, SystemClock};
use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{DEADLINE, Front, Relay, Row, World, python, start, unused_address};

#[tokio::test]
async fn row_of_elastic_forecast() {
    let world = World::start().await;
    let trigger = world.example("elastic-forecast");
    trigger
        .reads(
            json!({"partitionFieldValue": "north", "byFieldValue": "books"}),
            2.5,
        )
        .await;
    trigger.is_empty(json!({"byFieldValue": "other"})).await;
    assert_eq!(world.fakes.count("/_forecast"), 1);
    let id = BASE64_STANDARD.encode("example.com$forecast$kibana");
    let cloud = json!({"addresses": "", "@username": "", "@password": "", "@cloudID": id, "@apiKey": SECRET});
    Row::new(&trigger, &world.proxy, "activationTargetValue", "@password")
        .login("apiKey", cloud)
        .check()
        .await;
}

#[tokio::test]
async fn a_forecast_serves_until_it_is_replaced_or_expires() {
    let world = World::start().await;
    let trigger = world
        .example("elastic-forecast")
        .with(json!({"jobID": "failing"}));
    let (source, start) = (polled(&trigger.built.lock()), SystemClock.wall());
    for (minute, value, requests) in [
        (0, Some(7.0), 1),
        (9, Some(7.0), 1),
        (10, Some(7.0), 2),
        (20, Some(0.0), 3),
        (30, None, 4),
    ] {
        let call = PollCall {
            wall: start + Duration::from_mins(minute),
            timeout: DEADLINE,
        };
        let read = source
            .poll(call)
            .await
            .map(|reading| reading.values[0].as_f64());
        assert_eq!(
            (read.ok(), world.fakes.count("/_forecast")),
            (value, requests),
            "minute {minute}"
        );
    }
}

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn row_of_predictkube() {
    let (mut world, address) = (World::start().await, unused_address());
    let _server = start(
        python("fake_predictkube.py").arg(address.to_string()),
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

//! Neap against a fake of Elasticsearch.

pub(crate) mod fake;

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use neap_triggers::PollCall;
use neap_triggers::testing::polled;
use neap_units::clock::{Clock, SystemClock};
use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{DEADLINE, Row, World};

#[tokio::test]
async fn row_of_elasticsearch() {
    let world = World::start().await;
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

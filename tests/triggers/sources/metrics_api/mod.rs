//! `metrics-api` against a fake.

use serde_json::json;

use crate::common::http::{auth_modes, metrics_api, url};
use crate::fakes::SECRET;
use crate::support::{Row, World};

#[tokio::test]
async fn elements_and_positions_locate_a_value_in_xml() {
    let world = World::start().await;
    let fields = json!({"url": "https://shop.example.com/metrics/xml", "format": "xml"});
    let trigger = world.example("metrics-api").with(fields);
    for (location, value) in [("shop.queue.length", 7.0), ("shop.queue.1.length", 1e3)] {
        trigger
            .reads(json!({"valueLocation": location}), value)
            .await;
    }
    for location in [
        "length",
        "shop.queue",
        "shop.queue.age",
        "shop.queue.2.length",
    ] {
        trigger
            .fails(json!({"valueLocation": location}), "must be the location")
            .await;
    }
}

#[tokio::test]
async fn row_of_metrics_api() {
    let world = World::start().await;
    let mut logins = auth_modes(&world, "url").await;
    logins["apiKey"] = json!({"url": url("key"), "authModes": "apiKey", "@apiKey": SECRET});
    Row {
        peer: "fake",
        trigger: &metrics_api(&world, "open"),
        relay: &world.proxy,
        value: 7.0,
        inactive: json!({"activationTargetValue": 7}),
        logins,
        wrong_login: json!({"url": url("key"), "authModes": "apiKey", "@apiKey": "wrong"}),
        tls: json!({}),
    }
    .check()
    .await;
}

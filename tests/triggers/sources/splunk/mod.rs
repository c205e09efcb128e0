//! Neap against a fake of Splunk.

pub(crate) mod fake;

use serde_json::json;

use crate::common::answers::check;
use crate::fakes::SECRET;
use crate::support::{Row, World};

#[tokio::test]
async fn row_of_splunk() {
    let world = World::start().await;
    Row::new(
        &world.example("splunk"),
        &world.proxy,
        "activationValue",
        "@password",
    )
    .login("apiToken", json!({"@password": "", "@apiToken": SECRET}))
    .check()
    .await;
}

#[tokio::test]
async fn a_fraction_does_not_activate_splunk() {
    let world = World::start().await;
    let trigger = world
        .example("splunk")
        .with(json!({"savedSearchName": "%66raction"}));
    let reading = trigger.poll().await.unwrap();
    assert_eq!((reading.values[0].as_f64(), reading.active), (0.5, false));
}

#[tokio::test]
async fn row_of_splunk_observability() {
    let world = World::start().await;
    let trigger = world.example("splunk-observability");
    trigger
        .reads(json!({"query": "endless", "duration": 1}), 7.0)
        .await;
    trigger.reads(json!({"queryAggregator": "min"}), 5.0).await;
    trigger
        .reads(json!({"queryAggregator": "max", "duration": 60}), 9.0)
        .await;
    assert_eq!(world.fakes.count("?start="), 1);
    for (field, value, error) in [
        ("query", "nothing", "no value"),
        ("query", "aborted", "has failed"),
        ("queryAggregator", "sum", "avg, max or min"),
        ("@realm", "example.com/", "such as us1"),
    ] {
        trigger.fails(json!({field: value}), error).await;
    }
    Row::new(
        &trigger,
        &world.proxy,
        "activationTargetValue",
        "@accessToken",
    )
    .check()
    .await;
}

#[tokio::test]
async fn messages_about_lost_events_make_a_search_incomplete() {
    let world = World::start().await;
    let trigger = world.example("splunk");
    let result = json!({"preview": false, "result": {"count": "3"}});
    for (text, expected) in [
        ("Unable to distribute to peer named a", "incomplete 3;"),
        ("Search results might be incomplete", "incomplete 3;"),
        ("Could not load lookup", "value 3;"),
    ] {
        let messages = json!({"messages": [{"type": "WARN", "text": text}]});
        for body in [
            format!("{messages}\n\n{result}\n"),
            format!("{result}\n{messages}\n"),
        ] {
            check(&world, &trigger, "/export", &[(body.leak(), expected)]).await;
        }
    }
}

#[tokio::test]
async fn a_program_with_too_many_series_is_incomplete() {
    let world = World::start().await;
    let body = r#"event: message
data: {"message":{"messageCode":"FIND_LIMITED_RESULT_SET"}}

event: data
data: {"data":[{"value":3}]}

"#;
    check(
        &world,
        &world.example("splunk-observability"),
        "/execute",
        &[(body, "incomplete 3;")],
    )
    .await;
}

#[tokio::test]
async fn a_line_that_is_cut_off_makes_a_search_incomplete() {
    let world = World::start().await;
    let body = concat!(r#"{"result":{"count":"3"}}"#, "\n", r#"{"messages":["#);
    check(
        &world,
        &world.example("splunk"),
        "/export",
        &[(body, "incomplete 3;")],
    )
    .await;
}

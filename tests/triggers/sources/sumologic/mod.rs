//! Neap against a fake of Sumo Logic.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, World, eventually};

#[tokio::test]
async fn row_of_sumologic() {
    let world = World::start().await;
    Row::new(
        &world.example("sumologic"),
        &world.proxy,
        "activationThreshold",
        "@accessKey",
    )
    .check()
    .await;
}

#[tokio::test]
async fn sumo_logic_aggregates_rows_and_logs() {
    let world = World::start().await;
    let trigger = world.example("sumologic");
    for (aggregator, value) in [
        ("Latest", 6.0),
        ("Sum", 14.0),
        ("Count", 2.0),
        ("Min", 6.0),
        ("Max", 8.0),
    ] {
        trigger
            .reads(json!({"queryAggregator": aggregator}), value)
            .await;
    }
    trigger
        .reads(
            json!({"query": "", "query.A": "a", "query.B": "b", "resultQueryRowID": "B"}),
            2.0,
        )
        .await;
    trigger
        .reads(json!({"queryType": "logs", "resultField": "_count"}), 3.0)
        .await;
}

#[tokio::test]
async fn a_job_is_deleted_also_if_its_poll_is_abandoned() {
    let world = World::start().await;
    let logs = world
        .example("sumologic")
        .with(json!({"queryType": "logs", "resultField": "_count"}));
    assert_eq!(logs.value().await, 3.0);
    let slow = logs.with(json!({"query": "slow"}));
    tokio::select! {
        result = slow.poll() => panic!("{result:?}"),
        () = eventually("the job runs", async || world.fakes.count("/jobs/slow") > 0) => {}
    }
    eventually("both jobs are deleted", async || {
        world.fakes.count("204 sumo") == 2
    })
    .await;
}

#[tokio::test]
async fn the_result_field_may_have_capitals() {
    let world = World::start().await;
    world
        .example("sumologic")
        .reads(json!({"queryType": "logs", "resultField": "_Count"}), 3.0)
        .await;
}

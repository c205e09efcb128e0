//! The triggers on stores of metrics and logs against fakes.

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, World};

#[tokio::test]
async fn rows_of_monitoring() {
    let world = World::start().await;
    for (name, activation, secret) in [
        ("dynatrace", "activationThreshold", "@token"),
        ("graphite", "activationThreshold", "@password"),
        ("influxdb", "activationThresholdValue", "@authToken"),
        ("loki", "activationThreshold", "@password"),
        ("new-relic", "activationThreshold", "@queryKey"),
        ("solarwinds", "activationValue", "@apiToken"),
        ("sumologic", "activationThreshold", "@accessKey"),
    ] {
        Row::new(&world.example(name), &world.proxy, activation, secret)
            .check()
            .await;
    }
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
async fn empty_results_are_marked_or_fail() {
    let world = World::start().await;
    world
        .example("graphite")
        .is_empty(json!({"query": "nothing"}))
        .await;
    let new_relic = world.example("new-relic").with(json!({"nrql": "nothing"}));
    new_relic.is_empty(json!({})).await;
    new_relic.fails(json!({"noDataError": true}), "empty").await;
}

#[tokio::test]
async fn the_address_of_loki_may_contain_its_path() {
    let world = World::start().await;
    for path in ["/", "/loki", "/loki/api/v1/query"] {
        let address = format!("https://loki.example.com{path}");
        world
            .example("loki")
            .reads(json!({"serverAddress": address}), 7.0)
            .await;
    }
}

#[tokio::test]
async fn dynatrace_is_asked_for_a_result_a_limited_number_of_times() {
    let world = World::start().await;
    let trigger = world
        .example("dynatrace")
        .with(json!({"metricSelector": "", "query": "fetch logs"}));
    assert_eq!(trigger.value().await, 3.0);
    trigger.is_empty(json!({"query": "idle"})).await;
    trigger
        .fails(
            json!({"query": "slow", "queryPollingTries": 2, "queryPollingWait": 1}),
            "still runs",
        )
        .await;
    assert_eq!(world.fakes.count("token=slow"), 2);
}

#[tokio::test]
async fn influxdb_3_gives_the_last_row() {
    let world = World::start().await;
    for language in ["InfluxQL", "FlightSQL"] {
        let fields = json!({"influxVersion": 3, "queryType": language, "database": "shop", "metricKey": "open"});
        let trigger = world.example("influxdb").with(fields);
        assert_eq!(trigger.value().await, 3.0);
        trigger.is_empty(json!({"query": "nothing"})).await;
        trigger
            .fails(json!({"metricKey": "other"}), "no number")
            .await;
    }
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
async fn slow_queries_outlast_the_default_timeout() {
    let mut world = World::start().await;
    world.config.settings.http_timeout = std::time::Duration::from_nanos(1);
    for name in [
        "arangodb",
        "azure-log-analytics",
        "couchdb",
        "elasticsearch",
        "gcp-pubsub",
        "huawei-cloudeye",
        "influxdb",
        "new-relic",
    ] {
        assert_eq!(world.example(name).value().await, 7.0);
    }
}

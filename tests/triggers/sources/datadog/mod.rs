//! `datadog` against a fake.

pub(crate) mod fake;

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, Trigger, World};

fn trigger(world: &World) -> Trigger {
    world.trigger(
        "datadog",
        json!({"query": "one{*}", "queryValue": 5, "@apiKey": "api", "@appKey": SECRET}),
    )
}

#[tokio::test]
async fn row() {
    let world = World::start().await;
    let logins = json!({
        "keys": {},
        "Cluster Agent's token": {
            "useClusterAgentProxy": true, "datadogMetricNamespace": "shop", "datadogMetricName": "one",
            "@datadogMetricsService": "agent", "@datadogNamespace": "datadog", "@authMode": "bearer", "@token": SECRET,
        },
    });
    Row {
        peer: "fake",
        trigger: &trigger(&world),
        relay: &world.proxy,
        value: 7.0,
        inactive: json!({"activationQueryValue": 7}),
        logins,
        wrong_login: json!({"@appKey": "wrong"}),
        tls: json!({}),
    }
    .check()
    .await;
}

#[tokio::test]
async fn fields_choose_the_window_the_point_and_the_series() {
    let world = World::start().await;
    let trigger = trigger(&world);
    trigger
        .reads(json!({"query": "window{*}", "age": 120}), 120.0)
        .await;
    trigger
        .reads(json!({"lastAvailablePointOffset": 1}), 5.0)
        .await;
    trigger
        .fails(json!({"lastAvailablePointOffset": 2}), "too few points")
        .await;
    trigger
        .reads(
            json!({"query": "two{*}", "queryAggregator": "average"}),
            8.5,
        )
        .await;
    trigger
        .reads(json!({"query": "two{*}", "queryAggregator": "max"}), 10.0)
        .await;
    trigger
        .fails(json!({"query": "two{*}"}), "queryAggregator is not set")
        .await;
}

#[tokio::test]
async fn only_missing_data_is_replaced() {
    let world = World::start().await;
    let trigger = trigger(&world);
    let lenient = trigger.with(json!({"metricUnavailableValue": 0}));
    for query in ["none{*}", "null{*}", "unknown{*}"] {
        trigger
            .fails(json!({"query": query}), "metricUnavailableValue is not set")
            .await;
        lenient.reads(json!({"query": query}), 0.0).await;
    }
    lenient
        .fails(json!({"query": "invalid{*}"}), "status error")
        .await;
    lenient
        .fails(json!({"query": "limited{*}"}), "rate limit")
        .await;
}

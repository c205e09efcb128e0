//! Neap against a fake of InfluxDB.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_influxdb() {
    let world = World::start().await;
    Row::new(
        &world.example("influxdb"),
        &world.proxy,
        "activationThresholdValue",
        "@authToken",
    )
    .check()
    .await;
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

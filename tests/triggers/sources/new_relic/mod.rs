//! Neap against a fake of New Relic.

pub(crate) mod fake;

use serde_json::json;

use crate::common::answers::check;
use crate::support::{Row, World};

#[tokio::test]
async fn row_of_new_relic() {
    let world = World::start().await;
    Row::new(
        &world.example("new-relic"),
        &world.proxy,
        "activationThreshold",
        "@queryKey",
    )
    .check()
    .await;
}

#[tokio::test]
async fn an_empty_result_of_new_relic_is_marked_or_fails() {
    let world = World::start().await;
    let new_relic = world.example("new-relic").with(json!({"nrql": "nothing"}));
    new_relic.is_empty(json!({})).await;
    new_relic.fails(json!({"noDataError": true}), "empty").await;
}

#[tokio::test]
async fn only_transient_errors_are_retried() {
    let world = World::start().await;
    world
        .example("new-relic")
        .reads(json!({"nrql": "slow at first"}), 7.0)
        .await;
    for (extensions, expected, attempts) in [
        (json!({"errorClass": "SERVER_ERROR"}), "SERVER_ERROR", 3),
        (
            json!({"errorClass": "INVALID_INPUT"}),
            "the query has errors",
            1,
        ),
        (json!({"error_code": "BAD_API_KEY"}), "login: ", 1),
    ] {
        let body: &str = json!({"errors": [{"extensions": extensions}]})
            .to_string()
            .leak();
        let before = world.fakes.count("/graphql");
        check(
            &world,
            &world.example("new-relic"),
            "/graphql",
            &[(body, expected)],
        )
        .await;
        assert_eq!(world.fakes.count("/graphql") - before, attempts, "{body}");
    }
}

//! Neap against a fake of Selenium Grid.

pub(crate) mod fake;
mod outside_ci;

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, World};

#[tokio::test]
async fn row_of_selenium() {
    let world = World::start().await;
    let trigger = world.example("selenium-grid");
    trigger.reads(json!({"nodeMaxSessions": 4}), 3.0).await;
    trigger
        .reads(
            json!({"@password": "", "@accessToken": format!("Bearer {SECRET}")}),
            7.0,
        )
        .await;
    let edge = trigger.with(
        json!({"browserName": "edge", "platformName": "Windows 11", "browserVersion": "91.0"}),
    );
    edge.reads(json!({"capabilities": {"team": "a"}}), 1.0)
        .await;
    edge.reads(json!({"capabilities": {"team": "b"}}), 0.0)
        .await;
    edge.reads(json!({"browserVersion": ""}), 0.0).await;
    Row::new(&trigger, &world.proxy, "activationThreshold", "@password")
        .login(
            "accessToken",
            json!({"@password": "", "@authType": "Bearer", "@accessToken": SECRET}),
        )
        .check()
        .await;
}

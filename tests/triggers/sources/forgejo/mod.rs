//! Neap against a fake of Forgejo.

pub(crate) mod fake;

use serde_json::json;

use crate::support::{Row, World};

#[tokio::test]
async fn row_of_forgejo() {
    let world = World::start().await;
    Row {
        inactive: json!({"labels": "other"}),
        ..Row::new(&world.example("forgejo-runner"), &world.proxy, "", "@token")
    }
    .check()
    .await;
}

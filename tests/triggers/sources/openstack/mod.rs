//! Neap against a fake of OpenStack.

pub(crate) mod fake;
mod outside_ci;

use serde_json::json;

use crate::fakes::SECRET;
use crate::support::{Row, World};

#[tokio::test]
async fn rows_of_openstack() {
    let world = World::start().await;
    for (name, activation) in [
        ("openstack-metric", "activationThreshold"),
        ("openstack-swift", "activationObjectCount"),
    ] {
        let application = json!({"@userID": "", "@password": "", "@appCredentialID": "a", "@appCredentialSecret": SECRET});
        Row::new(&world.example(name), &world.proxy, activation, "@password")
            .login("application", application)
            .check()
            .await;
    }
}

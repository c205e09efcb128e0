//! The real Selenium Grid, for which CI has no time.

use serde_json::json;

use crate::support::{Row, Scripted, World};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn real_selenium() {
    let world = World::start().await;
    let server = Scripted::start(&world, "selenium/selenium", &[]).await;
    let trigger = world
        .example("selenium-grid")
        .with(json!({"url": format!("{}/graphql", server.url)}));
    trigger.comes_to(0.0).await;
    let browser = json!({"capabilities": {"alwaysMatch": {"browserName": "chrome", "platformName": "linux"}}});
    let sessions = (0..7).map(|_| {
        let request = server
            .client
            .post(format!("http://{}/session", server.address));
        server.client.send(
            request
                .header("content-type", "application/json; charset=utf-8")
                .json(&browser),
        )
    });
    let checks = async {
        trigger.comes_to(7.0).await;
        trigger.reads(json!({"nodeMaxSessions": 4}), 2.0).await;
        trigger.reads(json!({"browserName": "firefox"}), 0.0).await;
        Row {
            peer: "real Selenium",
            tls: json!({"url": format!("{}/graphql", server.tls_url)}),
            ..Row::new(&trigger, &server.relay, "activationThreshold", "@password")
        }
        .check()
        .await;
    };
    tokio::select! {
        _ = futures::future::join_all(sessions) => panic!("the sessions did not wait"),
        () = checks => {}
    }
}

//! A fake of Selenium Grid.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, reply};

/// Eight sessions wait for Chrome. A node runs one, and has room for two more.
pub(crate) fn selenium(request: &Request) -> Reply {
    admit(request.has_password("neap") || request.has_secret("Bearer"))?;
    let chrome = json!({"browserName": "chrome", "platformName": "LINUX"});
    let edge = json!({"browserName": "edge", "platformName": "win10", "browserVersion": "91", "team": "a"});
    let mut queue = vec![chrome.to_string(); 8];
    queue.push(edge.to_string());
    let node = json!({
        "status": "UP", "sessionCount": 1, "maxSession": 3,
        "stereotypes": json!([{"slots": 3, "stereotype": chrome}]).to_string(),
        "sessions": [{"slot": {"stereotype": chrome.to_string()}}],
    });
    reply(
        json!({"data": {"nodesInfo": {"nodes": [node]}, "sessionsInfo": {"sessionQueueRequests": queue}}}),
    )
}

//! Fakes of build and test services.

use axum::http::StatusCode;
use serde_json::json;

use super::{Reply, Request, admit, reply};

pub(super) fn azure_pipelines(request: &Request) -> Reply {
    if !request.has_password("")
        && request.bearer() != "499b84ac-1321-427f-aa17-267ca6975798/.default"
    {
        return Err(StatusCode::NON_AUTHORITATIVE_INFORMATION);
    }
    let list = match request
        .decoded_path()
        .strip_prefix("/shop/_apis/distributedtask/pools")
    {
        Some("") if request.query("poolName") == "linux" => json!([{"id": 3}]),
        Some("") if request.query("poolName") == "just deleted" => json!([{"id": 4}]),
        Some("") if request.query("poolID") == "3" => return reply(json!({"id": 3})),
        Some("") if request.query("poolID").is_empty() => json!([]),
        Some("/3/jobrequests") if request.query("$top") == "500" => {
            let agent = json!({"name": "template", "url": "a".repeat(100)});
            json!(vec![json!({"matchedAgents": vec![agent; 100]}); 500])
        }
        Some("/3/jobrequests") => json!([
            {"result": "succeeded"}, {"receiveTime": "2026-01-01T00:00:00Z"}, {}, {"matchedAgents": [{"name": "template"}]},
            {"demands": ["java", "Agent.Version -gtVersion 2"]}, {"demands": ["java", "go"]},
            {"demands": ["JAVA"]}, {"demands": ["go"]},
        ]),
        _ => return Err(StatusCode::NOT_FOUND),
    };
    reply(json!({"value": list}))
}

pub(super) fn forgejo(request: &Request) -> Reply {
    admit(request.has_secret("token"))?;
    request.require_path("/api/v1/orgs/shop/actions/runners/jobs")?;
    let jobs = vec![json!({"status": "waiting"}); 7];
    reply(json!((request.query("labels") == "docker").then_some(jobs)))
}

/// Eight sessions wait for Chrome. A node runs one, and has room for two more.
pub(super) fn selenium(request: &Request) -> Reply {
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

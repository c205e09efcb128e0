//! A fake of Azure Pipelines.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde_json::json;

use crate::fakes::{Reply, Request, reply};

pub(crate) fn azure_pipelines(request: &Request) -> Reply {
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
        Some("") if request.query("poolName") == "busy" => {
            return Ok(([("retry-after", "300")], r#"{"value":[{"id":3}]}"#).into_response());
        }
        Some("") if request.query("poolName") == "just deleted" => json!([{"id": 4}]),
        Some("") if request.query("poolID") == "3" => return reply(json!({"id": 3})),
        Some("") if request.query("poolID").is_empty() => json!([]),
        Some("/3/jobrequests") if request.query("$top") == "999" => {
            return Ok(([("retry-after", "300")], r#"{"value":[{}]}"#).into_response());
        }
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

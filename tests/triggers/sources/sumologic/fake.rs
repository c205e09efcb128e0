//! A fake of Sumo Logic.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde_json::json;

use crate::fakes::{Reply, Request, admit, reply};

pub(crate) fn sumo_logic(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    let row = |id, values| json!({"rowId": id, "timeSeriesList": {"timeSeries": [{"points": {"values": values}}]}});
    match (&request.path()[2..], request.header("cookie")) {
        (["metricsQueries"], _) => {
            reply(json!({"queryResult": [row("A", [8, 6]), row("B", [1, 3])]}))
        }
        (["search", "jobs"], _) if request.json()["query"] == "slow" => {
            Ok(([("set-cookie", "node=2")], r#"{"id": "slow"}"#).into_response())
        }
        (["search", "jobs", _], "node=1" | "node=2") if request.head.method == "DELETE" => {
            Err(StatusCode::NO_CONTENT)
        }
        (["search", "jobs", "slow"], "node=2") => reply(json!({"state": "GATHERING RESULTS"})),
        (["search", "jobs"], _) => {
            Ok(([("set-cookie", "node=1; Path=/")], r#"{"id": "j"}"#).into_response())
        }
        (["search", "jobs", "j"], "node=1") => {
            reply(json!({"state": "DONE GATHERING RESULTS", "messageCount": 9, "recordCount": 1}))
        }
        (["search", "jobs", "j", "records"], "node=1") => {
            reply(json!({"records": [{"map": {"_count": "3"}}]}))
        }
        _ => Err(StatusCode::NOT_FOUND),
    }
}

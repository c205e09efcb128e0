//! A fake of Dynatrace.

use axum::http::StatusCode;
use serde_json::json;

use crate::fakes::{Reply, Request, admit, reply};

pub(crate) fn dynatrace(request: &Request) -> Reply {
    if request.decoded_path() == "/api/v2/metrics/query" {
        admit(request.has_secret("Api-Token"))?;
        return reply(json!({"result": [{"data": [{"values": [7]}]}]}));
    }
    admit(request.has_secret("Bearer"))?;
    match request
        .decoded_path()
        .strip_prefix("/platform/storage/query/v1/query:")
    {
        Some("execute") => {
            reply(json!({"state": "RUNNING", "requestToken": request.json()["query"]}))
        }
        Some("poll") if request.query("request-token") == "slow" => {
            reply(json!({"state": "RUNNING"}))
        }
        Some("poll") if request.query("request-token") == "idle" => {
            reply(json!({"state": "SUCCEEDED", "result": {"records": [{"r": null}]}}))
        }
        Some("poll") => reply(json!({"state": "SUCCEEDED", "result": {"records": [{"r": "3"}]}})),
        Some("cancel") if request.head.method == "POST" => Err(StatusCode::ACCEPTED),
        _ => Err(StatusCode::NOT_FOUND),
    }
}

//! A fake of Elasticsearch.

use std::sync::atomic::{AtomicU32, Ordering};

use axum::http::StatusCode;
use serde_json::json;

use crate::fakes::{Reply, Request, admit, found, reply};

/// For the logins, which the real server of the tests does not have.
pub(crate) fn elasticsearch(request: &Request) -> Reply {
    admit(request.has_password("neap") || request.has_secret("ApiKey"))?;
    request.require_path("/orders/_search")?;
    reply(json!({"hits": {"total": {"value": 7}}}))
}

/// Of the forecasts of the job `failing`, the first has results, the second never gets any, and the others are refused.
pub(crate) fn forecasts(request: &Request) -> Reply {
    static FAILING_FORECASTS: AtomicU32 = AtomicU32::new(0);
    admit(request.has_password("neap") || request.has_secret("ApiKey"))?;
    let body = request.json();
    if let ["_ml", "anomaly_detectors", job, "_forecast"] = request.path()[..] {
        found(body == json!({"duration": "1200s", "expires_in": "1200s"}))?;
        return match (job == "failing").then(|| FAILING_FORECASTS.fetch_add(1, Ordering::Relaxed)) {
            None | Some(0) => reply(json!({"forecast_id": "complete"})),
            Some(1) => reply(json!({"forecast_id": "running"})),
            _ => Err(StatusCode::CONFLICT),
        };
    }
    request.require_path("/.ml-anomalies-*/_search")?;
    let filters = body["query"]["bool"]["filter"].as_array().unwrap();
    let term = |key: &str| {
        filters
            .iter()
            .find_map(|filter| filter["term"][key].as_str())
    };
    found(term("result_type") == Some("model_forecast"))?;
    let hit = |value| vec![json!({"_source": {"forecast_prediction": value}})];
    let hits = match ["forecast_id", "partition_field_value", "by_field_value"].map(term) {
        [Some("complete"), None, None] => hit(7.0),
        [Some("complete"), Some("north"), Some("books")] => hit(2.5),
        _ => Vec::new(),
    };
    reply(json!({"hits": {"hits": hits}}))
}

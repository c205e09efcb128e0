//! Fakes of the forecasts of Elasticsearch, and of range queries of Prometheus.

use std::sync::atomic::{AtomicU32, Ordering};

use axum::http::StatusCode;
use serde_json::json;

use super::{Reply, Request, admit, found, reply};

/// Of the forecasts of the job `failing`, the first has results, the second never gets any, and the others are refused.
pub(super) fn elasticsearch(request: &Request) -> Reply {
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

pub(super) fn prometheus(request: &Request) -> Reply {
    admit(request.has_password("neap") || request.has_secret("Bearer"))?;
    request.require_path("/api/v1/query_range")?;
    let [start, end, step] =
        ["start", "end", "step"].map(|name| request.query(name).parse::<f64>().unwrap());
    found((end - start).round() == 7.0 * 86_400.0 && step == 120.0)?;
    let series = match request.query("query").as_str() {
        "nothing" => json!([]),
        _ => {
            json!([{"values": [[1_800_000_000.123, "1"], [1_800_000_120, "3"], [1_800_000_240, "NaN"]]}])
        }
    };
    reply(json!({"data": {"resultType": "matrix", "result": series}}))
}

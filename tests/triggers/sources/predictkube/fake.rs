//! A fake of the range queries of Prometheus.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, found, reply};

pub(crate) fn prometheus(request: &Request) -> Reply {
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

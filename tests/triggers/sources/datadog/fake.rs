//! Fakes of Datadog's API and Cluster Agent. The name of the metric chooses the response.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde_json::json;

use crate::fakes::{Reply, Request, SECRET, admit, reply};

pub(crate) fn query(request: &Request) -> Reply {
    admit(request.header("dd-api-key") == "api" && request.header("dd-application-key") == SECRET)?;
    let [from, to] = ["from", "to"].map(|name| request.query(name).parse::<i64>().unwrap());
    let one = json!({"pointlist": [[1e12, 5.0], [2e12, 7.0], [3e12, null]]});
    let series = match request.query("query").as_str() {
        "one{*}" => json!([one]),
        "two{*}" => json!([one, {"pointlist": [[1e12, 10]]}]),
        "window{*}" => json!([{"pointlist": [[1e12, to - from]]}]),
        "none{*}" => json!([]),
        "null{*}" => json!([{"pointlist": [[1e12, null]]}]),
        "unknown{*}" => return Err(StatusCode::UNPROCESSABLE_ENTITY),
        "limited{*}" => {
            return Ok((
                StatusCode::TOO_MANY_REQUESTS,
                [("x-ratelimit-reset", "300")],
            )
                .into_response());
        }
        _ => return reply(json!({"status": "error", "error": "cannot parse the query"})),
    };
    reply(json!({"status": "ok", "series": series}))
}

pub(crate) fn cluster_agent(request: &Request) -> Reply {
    admit(request.bearer() == SECRET)?;
    match request
        .head
        .uri
        .path()
        .strip_prefix("/apis/external.metrics.k8s.io/v1beta1/namespaces/")
    {
        Some("shop/datadogmetric@shop:one") => reply(json!({"items": [{"value": "7000m"}]})),
        _ => Err(StatusCode::UNPROCESSABLE_ENTITY),
    }
}

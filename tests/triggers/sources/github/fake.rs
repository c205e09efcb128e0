//! A fake of GitHub Actions. The organisation `shop` has the repositories `r0` to `r100`. The last has one run.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde_json::{Value, json};

use crate::fakes::{Reply, Request, SECRET, admit, jwt, reply};

pub(crate) fn api(request: &Request) -> Reply {
    if request.path() == ["app", "installations", "2", "access_tokens"] {
        admit(jwt::verify(request.bearer()).unwrap_or_default()["iss"] == "1")?;
        return reply(json!({"token": SECRET, "expires_at": "2100-01-01T00:00:00Z"}));
    }
    admit(request.bearer() == SECRET)?;
    let body = match request.path()[..] {
        ["orgs", "shop", "repos"] => page(
            request,
            (0..=100).map(|number| json!({"name": format!("r{number}")})),
        ),
        // It is listed with each status, as if it had started between the requests.
        ["repos", "shop", "r100", "actions", "runs"] => json!({"workflow_runs": [{"id": 5}]}),
        ["repos", "shop", "r100", "actions", "runs", "5", "jobs"] => {
            json!({"jobs": page(request, jobs())})
        }
        ["repos", owner @ ("limited" | "behind"), ..] => {
            let reset = if owner == "behind" { "1" } else { "4000000000" };
            let headers = [("x-ratelimit-remaining", "0"), ("x-ratelimit-reset", reset)];
            return Ok((StatusCode::FORBIDDEN, headers).into_response());
        }
        _ => return Err(StatusCode::NOT_FOUND),
    };
    let etag = format!("\"{}\"", request.head.uri);
    if request.header("if-none-match") == etag {
        return Err(StatusCode::NOT_MODIFIED);
    }
    Ok(([("etag", etag)], body.to_string()).into_response())
}

fn jobs() -> impl Iterator<Item = Value> {
    let kinds = [
        (98, json!({"status": "completed", "labels": ["gpu"]})),
        (
            4,
            json!({"status": "queued", "labels": ["self-hosted", "GPU"]}),
        ),
        (2, json!({"status": "in_progress", "labels": ["gpu"]})),
        (1, json!({"status": "queued", "labels": []})),
        (8, json!({"status": "queued", "labels": ["gpu", "windows"]})),
    ];
    kinds.into_iter().flat_map(|(count, job)| vec![job; count])
}

fn page(request: &Request, entries: impl Iterator<Item = Value>) -> Value {
    let [number, size] =
        ["page", "per_page"].map(|name| request.query(name).parse::<usize>().unwrap());
    entries.skip((number - 1) * size).take(size).collect()
}

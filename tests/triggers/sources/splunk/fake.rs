//! A fake of Splunk.

use axum::body::Body;
use axum::response::IntoResponse;
use futures::{StreamExt, stream};
use serde_json::{Value, json};

use crate::fakes::{Reply, Request, SECRET, admit, found, reply};

pub(crate) fn splunk(request: &Request) -> Reply {
    admit(request.has_password("neap") || request.has_secret("Bearer"))?;
    request.require_path("/servicesNS/neap/search/search/jobs/export")?;
    if request.form("search") == "savedsearch fraction" {
        return reply(json!({"result": {"count": "0.5"}}));
    }
    found(request.form("search") == "savedsearch orders")?;
    let line = |preview, count| json!({"preview": preview, "result": {"count": count}});
    Ok(format!("{}\n{}\n", line(true, "2"), line(false, "7")).into_response())
}

/// Only the program `endless` keeps its stream open like a real one, so that the other tests need not wait.
pub(crate) fn signalflow(request: &Request) -> Reply {
    admit(request.header("x-sf-token") == SECRET)?;
    request.require_path("/v2/signalflow/execute")?;
    found(request.header("content-type") == "text/plain")?;
    let event = |kind, message: Value| {
        format!(
            "event: {kind}\ndata: {}\n\n",
            format!("{message:#}").replace('\n', "\ndata: ")
        )
    };
    let point = |value: Value| event("data", json!({"data": [{"tsId": "a", "value": value}]}));
    let start = event("control-message", json!({"event": "STREAM_START"}));
    let values = [json!(5), Value::Null, json!(9.0)].map(point).concat();
    Ok(match request.body.as_str() {
        "nothing" => start.into_response(),
        "aborted" => {
            (values + &event("control-message", json!({"event": "CHANNEL_ABORT"}))).into_response()
        }
        "endless" => {
            let cut_off = std::io::Result::Ok(values + "event: data\ndata: {\n");
            Body::from_stream(stream::iter([cut_off]).chain(stream::pending())).into_response()
        }
        _ => (start + &values).into_response(),
    })
}

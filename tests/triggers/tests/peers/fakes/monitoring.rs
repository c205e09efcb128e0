//! Fakes of stores of metrics and logs. The query `nothing` has an empty result.

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use futures::{StreamExt, stream};
use serde_json::{Value, json};

use super::metrics::instant_vector;
use super::{Reply, Request, SECRET, admit, found, reply};

fn results(query: impl PartialEq<&'static str>, result: Value) -> Vec<Value> {
    if query == "nothing" {
        Vec::new()
    } else {
        vec![result]
    }
}

pub(super) fn loki(request: &Request) -> Reply {
    admit(request.has_password("neap") && request.header("x-scope-orgid") == "shop")?;
    request.require_path("/loki/api/v1/query")?;
    instant_vector(7)
}

pub(super) fn graphite(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    reply(
        results(
            request.query("target"),
            json!({"datapoints": [[99, 1], [7, 2], [null, 3]]}),
        )
        .into(),
    )
}

pub(super) fn new_relic(request: &Request) -> Reply {
    admit(request.header("api-key") == SECRET)?;
    let mut variables = request.json()["variables"].take();
    found(variables["accountId"] == 12)?;
    let results = results(
        variables["query"].take(),
        json!({"beginTimeSeconds": 99, "count": 7}),
    );
    reply(json!({"data": {"actor": {"account": {"nrql": {"results": results}}}}}))
}

pub(super) fn dynatrace(request: &Request) -> Reply {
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
        _ => Err(StatusCode::NOT_FOUND),
    }
}

pub(super) fn influxdb(request: &Request) -> Reply {
    admit(request.has_secret("Token") || request.has_secret("Bearer"))?;
    found(request.query("org") + &request.query("db") == "shop")?;
    match request.path()[..] {
        ["api", "v2", "query"] => {
            Ok(",result,tag,_value\r\n,_result,\"a,b\",7\r\n,_result,c,99\r\n".into_response())
        }
        ["api", "v3", "query_sql"] => reply(results(request.query("q"), json!({"open": 3})).into()),
        ["query"] => {
            let series = json!({"columns": ["time", "open"], "values": [[1, 99], [2, 3]]});
            reply(json!({"results": [{"series": results(request.query("q"), series)}]}))
        }
        _ => Err(StatusCode::NOT_FOUND),
    }
}

pub(super) fn solarwinds(request: &Request) -> Reply {
    admit(request.has_secret("Bearer"))?;
    request.require_path("/v1/metrics/orders/measurements")?;
    reply(json!({"groupings": [{"measurements": []}, {"measurements": [{"value": 7}]}]}))
}

pub(super) fn splunk(request: &Request) -> Reply {
    admit(request.has_password("neap") || request.has_secret("Bearer"))?;
    request.require_path("/servicesNS/neap/search/search/jobs/export")?;
    if request.form("search") == "savedsearch fraction" {
        return reply(json!({"result": {"count": "0.5"}}));
    }
    found(request.form("search") == "savedsearch orders")?;
    let line = |preview, count| json!({"preview": preview, "result": {"count": count}});
    Ok(format!("{}\n{}\n", line(true, "2"), line(false, "7")).into_response())
}

pub(super) fn sumo_logic(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    let row = |id, values| json!({"rowId": id, "timeSeriesList": {"timeSeries": [{"points": {"values": values}}]}});
    match (&request.path()[2..], request.header("cookie")) {
        (["metricsQueries"], _) => {
            reply(json!({"queryResult": [row("A", [8, 6]), row("B", [1, 3])]}))
        }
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

/// Only the program `endless` keeps its stream open like a real one, so that the other tests need not wait.
pub(super) fn signalflow(request: &Request) -> Reply {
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

//! Fakes of Azure's services for data and metrics.

use std::net::SocketAddr;

use axum::http::StatusCode;
use axum::response::IntoResponse;
use base64::prelude::{BASE64_STANDARD, Engine};
use neap_connect::encoding::hmac_sha256;
use neap_triggers::metadata::unescape;
use serde_json::{Value, json};

use crate::fakes::{Reply, Request, SECRET, admit, found, reply};

fn admit_token(request: &Request) -> Result<(), StatusCode> {
    admit(request.bearer() == format!("https://{}/.default", request.header("host")))
}

/// Of the partitions of an event hub, 0 has a checkpoint at 20, 1 has none, and the checkpoint of 3 is ahead.
pub(crate) fn blobs(request: &Request) -> Reply {
    admit(
        request.bearer() == "https://storage.azure.com/.default" || request.query("sig") == SECRET,
    )?;
    let path = request.decoded_path();
    let namespace = path
        .split('/')
        .find(|segment| segment.parse::<SocketAddr>().is_ok());
    let path = namespace.map_or(path.clone(), |address| path.replace(address, "NAMESPACE"));
    match path.trim_end_matches(['0', '3']) {
        "/orders" => {
            let (count, next) = if request.query("marker") == "a&b" {
                (3, "")
            } else {
                (4, "a&amp;b")
            };
            let blobs = "<Blob><Name>a</Name></Blob>".repeat(count);
            let page = format!("<Blobs>{blobs}</Blobs><NextMarker>{next}</NextMarker>");
            Ok(format!("<EnumerationResults>{page}</EnumerationResults>").into_response())
        }
        "/checkpoints/NAMESPACE/orders/$default/checkpoint/" => {
            Ok([("x-ms-meta-sequencenumber", "20")].into_response())
        }
        "/checkpoints/NAMESPACE/orders/offsets/checkpoint/" => {
            Ok([("x-ms-meta-sequencenumber", i64::MIN.to_string())].into_response())
        }
        "/azure-webjobs-eventhub/NAMESPACE/orders/$Default/" => {
            reply(json!({"SequenceNumber": 20}))
        }
        "/checkpoints/" | "/checkpoints/dapr-orders-$Default-" => {
            reply(json!({"checkpoint": {"sequenceNumber": 20}}))
        }
        "/checkpoints/1" => reply(json!({"owner": "a", "checkpoint": null})),
        "/checkpoints/$Default/" => reply(json!({"sequence_number": 20})),
        _ => Err(StatusCode::NOT_FOUND),
    }
}

pub(crate) fn cosmos_db(request: &Request) -> Reply {
    let [method, date] =
        [request.head.method.as_str(), request.header("x-ms-date")].map(str::to_lowercase);
    let text = format!(
        "{method}\n{}\n{}\n{date}\n\n",
        request.path()[4],
        request.path()[..4].join("/")
    );
    let signature = BASE64_STANDARD.encode(hmac_sha256(SECRET.as_bytes(), &text));
    let login = unescape(request.header("authorization"), false).unwrap();
    admit(
        login == format!("type=master&ver=1.0&sig={signature}")
            || login == "type=aad&ver=1.0&sig=https://cosmos.azure.com/.default",
    )?;
    let page = |header: (&'static str, &'static str), document| {
        Ok(([header], json!({"Documents": [document]}).to_string()).into_response())
    };
    if request.path()[3] == "leases" {
        found(request.header("content-type") == "application/query+json")?;
        let lease = |partition| json!({"LeaseToken": partition, "ContinuationToken": "\"10\""});
        return match (
            request.json()["parameters"][0]["value"].as_str(),
            request.header("x-ms-continuation"),
        ) {
            (Some("mailshop."), "") => page(("x-ms-continuation", "more"), lease("0")),
            (Some("mailshop."), _) => reply(json!({"Documents": [{"id": "info"}, lease("1")]})),
            (Some("largeshop."), _) => reply(json!({"Documents": [lease("3")]})),
            (Some("splitshop."), _) => reply(json!({"Documents": [lease("2")]})),
            (Some("freshshop."), _) => reply(
                json!({"Documents": [{"LeaseToken": "0"}, {"LeaseToken": "1", "ContinuationToken": null}]}),
            ),
            (Some("javashop."), _) => {
                let state = json!({"Continuation": {"Continuation": [{"token": "\"10\""}]}});
                let of_java = json!({"LeaseToken": "80-FF", "ContinuationToken": BASE64_STANDARD.encode(state.to_string())});
                reply(json!({"Documents": [lease("-40"), lease("40-80"), of_java]}))
            }
            _ => reply(json!({"Documents": []})),
        };
    }
    if request.path()[4] == "pkranges" {
        let ranges = [("0", "", "40"), ("1", "40", "FF")]
            .map(|(id, min, max)| json!({"id": id, "minInclusive": min, "maxExclusive": max}));
        return reply(json!({"PartitionKeyRanges": ranges}));
    }
    if request.header("if-none-match").is_empty() {
        return page(("x-ms-session-token", "0:80"), json!({"_lsn": 1}));
    }
    found(request.header("if-none-match") == "\"10\"")?;
    match request.header("x-ms-documentdb-partitionkeyrangeid") {
        "0" => Err(StatusCode::NOT_MODIFIED),
        "1" if request.header("x-ms-end-epk") == "80" => Err(StatusCode::NOT_MODIFIED),
        "1" => page(("x-ms-session-token", "1:-1#17#3=99"), json!({"_lsn": 11})),
        "3" => page(
            ("x-ms-session-token", "3:17"),
            json!({"_lsn": 11, "samples": vec![0; 200_000]}),
        ),
        _ => Ok((StatusCode::GONE, [("x-ms-substatus", "1002")]).into_response()),
    }
}

pub(crate) fn monitor(request: &Request) -> Reply {
    admit_token(request)?;
    let resource = "/subscriptions/main/resourceGroups/shop/providers/Microsoft.Web/sites/shop";
    request.require_path(&format!("{resource}/providers/Microsoft.Insights/metrics"))?;
    found(request.query("metricnames") == "Requests")?;
    reply(json!({"value": [{"timeseries": [{"data": [{"total": 99}, {"total": 7}, {}]}]}]}))
}

pub(crate) fn app_insights(request: &Request) -> Reply {
    admit_token(request)?;
    request.require_path("/v1/apps/shop/metrics/requests/count")?;
    found(request.query("timespan") == "PT5M")?;
    reply(json!({"value": {"requests/count": {"sum": 7, "avg": null}}}))
}

fn rows(query: &Value) -> Value {
    if query == "Orders | count" {
        json!([[7]])
    } else {
        json!([])
    }
}

pub(crate) fn log_analytics(request: &Request) -> Reply {
    admit_token(request)?;
    request.require_path("/v1/workspaces/shop/query")?;
    found(request.header("prefer") == "wait=30")?;
    reply(json!({"tables": [{"rows": rows(&request.json()["query"])}]}))
}

pub(crate) fn data_explorer(request: &Request) -> Reply {
    admit_token(request)?;
    request.require_path("/v2/rest/query")?;
    found(request.json()["properties"]["Options"]["servertimeout"] == "00:00:30")?;
    reply(json!([
        {"TableKind": "QueryProperties", "Rows": [[1]]},
        {"TableKind": "PrimaryResult", "Rows": rows(&request.json()["csl"])},
    ]))
}

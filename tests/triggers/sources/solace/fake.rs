//! A fake of Solace.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde_json::json;

use crate::fakes::{Reply, Request, admit, found, reply};

pub(crate) fn solace_queue(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    let (state, count) = if request.header("host").starts_with("standby") {
        ("standby", 0)
    } else {
        ("up", 7)
    };
    match request
        .decoded_path()
        .strip_prefix("/SEMP/v2/monitor/msgVpns/shop")
    {
        Some("") => reply(json!({"data": {"state": state}})),
        Some("/queues/orders") => reply(json!({
            "collections": {"msgs": {"count": count}},
            "data": {"msgSpoolUsage": 900, "averageRxMsgRate": 2},
        })),
        _ => Err(StatusCode::NOT_FOUND),
    }
}

pub(crate) fn solace_clients(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    found(request.body.contains("<name>*mail*</name>"))?;
    let element = |name: &str, content: &str| format!("<{name}>{content}</{name}>");
    let details = if request.body.contains("<queues") {
        let lengths = element("length-msgs", "1") + &element("length-work", "1");
        ["G-1", "D-1"]
            .map(|name| {
                element(
                    "client-queue",
                    &(element("queue-priority", name) + &lengths),
                )
            })
            .concat()
    } else {
        ["rate", "byte-rate"]
            .map(|rate| {
                element(&format!("current-egress-{rate}-per-second"), "4")
                    + &element(&format!("average-egress-{rate}-per-minute"), "2")
            })
            .concat()
    };
    let clients =
        ["other", "shop"].map(|vpn| element("client", &(element("message-vpn", vpn) + &details)));
    let parents = [
        "primary-virtual-router",
        "client",
        "show",
        "rpc",
        "rpc-reply",
    ];
    Ok(parents
        .iter()
        .fold(clients.concat(), |xml, name| element(name, &xml))
        .into_response())
}

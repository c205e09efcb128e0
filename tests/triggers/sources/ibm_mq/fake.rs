//! A fake of IBM MQ.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, reply};

pub(crate) fn ibm_mq(request: &Request) -> Reply {
    admit(request.has_password("neap") && !request.header("ibm-mq-rest-csrf-token").is_empty())?;
    let response = match request.json()["name"].as_str() {
        Some("ORDERS") => json!({"reasonCode": 0, "parameters": {"curdepth": 7}}),
        Some("MAIL") => json!({"reasonCode": 0, "parameters": {"curdepth": 2}}),
        _ => json!({"reasonCode": 2085}),
    };
    reply(json!({"commandResponse": [response]}))
}

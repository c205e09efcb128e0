//! A fake of ArangoDB.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, reply};

pub(crate) fn arangodb(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    request.require_path("/_db/shop/_api/cursor")?;
    let value = (request.json()["query"] != "RETURN {value: MAX([])}").then_some(7);
    reply(json!({"result": [{"value": value}]}))
}

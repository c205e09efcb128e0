//! Fakes of the HTTP APIs of databases.

use serde_json::json;

use super::{Reply, Request, admit, found, reply};

pub(super) fn arangodb(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    request.require_path("/_db/shop/_api/cursor")?;
    let value = (request.json()["query"] != "RETURN {value: MAX([])}").then_some(7);
    reply(json!({"result": [{"value": value}]}))
}

pub(super) fn couchdb(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    request.require_path("/orders/_find")?;
    found(request.json()["selector"]["state"] == "new")?;
    reply(json!({"docs": vec![json!({"_id": "a"}); 7]}))
}

/// For the logins, which the real server of the tests does not have.
pub(super) fn elasticsearch(request: &Request) -> Reply {
    admit(request.has_password("neap") || request.has_secret("ApiKey"))?;
    request.require_path("/orders/_search")?;
    reply(json!({"hits": {"total": {"value": 7}}}))
}

pub(super) fn solr(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    request.require_path("/solr/orders/select")?;
    found(request.query("q") == "*:*")?;
    reply(json!({"response": {"numFound": 7}}))
}

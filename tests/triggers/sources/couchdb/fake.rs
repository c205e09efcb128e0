//! A fake of CouchDB.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, found, reply};

pub(crate) fn couchdb(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    request.require_path("/orders/_find")?;
    found(request.json()["selector"]["state"] == "new")?;
    reply(json!({"docs": vec![json!({"_id": "a"}); 7]}))
}

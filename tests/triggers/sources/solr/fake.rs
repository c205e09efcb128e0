//! A fake of Solr.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, found, reply};

pub(crate) fn solr(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    request.require_path("/solr/orders/select")?;
    found(request.query("q") == "*:*")?;
    reply(json!({"response": {"numFound": 7}}))
}

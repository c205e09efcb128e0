//! A fake of New Relic.

use serde_json::json;

use crate::fakes::metrics::results;
use crate::fakes::{Reply, Request, SECRET, admit, found, reply};

pub(crate) fn new_relic(request: &Request) -> Reply {
    admit(request.header("api-key") == SECRET)?;
    let mut variables = request.json()["variables"].take();
    found(variables["accountId"] == 12)?;
    let results = results(
        variables["query"].take(),
        json!({"beginTimeSeconds": 99, "count": 7}),
    );
    reply(json!({"data": {"actor": {"account": {"nrql": {"results": results}}}}}))
}

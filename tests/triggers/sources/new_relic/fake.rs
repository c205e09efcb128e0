//! A fake of New Relic.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use crate::fakes::metrics::results;
use crate::fakes::{Reply, Request, SECRET, admit, found, reply};

pub(crate) fn new_relic(request: &Request) -> Reply {
    static HAS_TIMED_OUT: AtomicBool = AtomicBool::new(false);
    admit(request.header("api-key") == SECRET)?;
    let mut variables = request.json()["variables"].take();
    found(variables["accountId"] == 12)?;
    if variables["query"] == "slow at first" && !HAS_TIMED_OUT.swap(true, Ordering::Relaxed) {
        return reply(json!({"errors": [{"extensions": {"errorClass": "TIMEOUT"}}]}));
    }
    let results = results(
        variables["query"].take(),
        json!({"beginTimeSeconds": 99, "count": 7}),
    );
    reply(json!({"data": {"actor": {"account": {"nrql": {"results": results}}}}}))
}

//! A fake of Graphite.

use serde_json::json;

use crate::fakes::metrics::results;
use crate::fakes::{Reply, Request, admit, reply};

pub(crate) fn graphite(request: &Request) -> Reply {
    admit(request.has_password("neap"))?;
    reply(
        results(
            request.query("target"),
            json!({"datapoints": [[99, 1], [7, 2], [null, 3]]}),
        )
        .into(),
    )
}

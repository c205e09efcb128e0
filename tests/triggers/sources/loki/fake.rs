//! A fake of Loki.

use crate::fakes::metrics::instant_vector;
use crate::fakes::{Reply, Request, admit};

pub(crate) fn loki(request: &Request) -> Reply {
    admit(request.has_password("neap") && request.header("x-scope-orgid") == "shop")?;
    request.require_path("/loki/api/v1/query")?;
    instant_vector(7)
}

//! A fake of Forgejo.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, reply};

pub(crate) fn forgejo(request: &Request) -> Reply {
    admit(request.has_secret("token"))?;
    request.require_path("/api/v1/orgs/shop/actions/runners/jobs")?;
    let jobs = vec![json!({"status": "waiting"}); 7];
    reply(json!((request.query("labels") == "docker").then_some(jobs)))
}

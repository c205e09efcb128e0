//! A fake of SolarWinds.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, reply};

pub(crate) fn solarwinds(request: &Request) -> Reply {
    admit(request.has_secret("Bearer"))?;
    request.require_path("/v1/metrics/orders/measurements")?;
    reply(json!({"groupings": [{"measurements": []}, {"measurements": [{"value": 7}]}]}))
}

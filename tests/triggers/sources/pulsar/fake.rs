//! A fake of Pulsar.

use axum::http::StatusCode;
use serde_json::json;

use crate::fakes::{Reply, Request, admit, reply};

pub(crate) fn pulsar(request: &Request) -> Reply {
    admit(match request.header("x-pulsar-auth-method-name") {
        "basic" => request.has_password("neap"),
        "token" => request.has_secret("Bearer"),
        _ => request.bearer() == crate::fakes::metrics::access_token(),
    })?;
    // The broker has loaded the topic with a backlog of 5.
    let internal =
        json!({"entriesAddedCounter": 4, "cursors": {"mail": {"messagesConsumedCounter": -3}}});
    let backlog = match request
        .decoded_path()
        .strip_prefix("/admin/v2/persistent/public/default/orders/")
    {
        Some("stats") => 7,
        Some("partitioned-stats") => 9,
        Some("internalStats") => return reply(internal),
        // The broker of the second partition has failed.
        Some("partitioned-internalStats") => {
            return reply(
                json!({"metadata": {"partitions": 2}, "partitions": {"orders-partition-0": internal}}),
            );
        }
        _ => return Err(StatusCode::NOT_FOUND),
    };
    let subscription = json!({"msgBacklog": backlog, "type": "Shared", "msgDelayed": 1, "unackedMessages": 6, "consumers": [{"consumerName": "mailer"}, {"consumerName": "mailer"}]});
    reply(json!({"subscriptions": {"mail": subscription}}))
}

//! A fake of NSQ.

use serde_json::json;

use crate::fakes::{Reply, Request, reply};

pub(crate) fn nsq(request: &Request) -> Reply {
    if request.query("topic") != "orders" {
        return crate::fakes::missing(json!({"message": "TOPIC_NOT_FOUND"}));
    }
    if request.path() == ["lookup"] {
        return reply(
            json!({"producers": [{"broadcast_address": "nsqd.example.com", "http_port": 443}]}),
        );
    }
    request.require_path("/stats")?;
    let channels = json!([
        {"channel_name": "mail", "depth": 7, "message_count": 30, "in_flight_count": 2, "deferred_count": 1},
        {"channel_name": "restarted", "depth": 7, "message_count": 0, "in_flight_count": 0, "deferred_count": 0},
        {"channel_name": "paused", "depth": 9, "paused": true},
    ]);
    reply(json!({"topics": [{"topic_name": "orders", "depth": 2, "channels": channels}]}))
}

//! A fake of NATS.

use serde_json::json;

use crate::fakes::{Reply, Request, reply};

/// A cluster in which only the leader knows the pending messages.
pub(crate) fn nats(request: &Request) -> Reply {
    let name = request.header("host");
    let consumer = json!({
        "name": "mail", "cluster": {"leader": "leader.example.com"},
        "num_pending": if name.starts_with("leader") { 5 } else { 0 }, "num_ack_pending": 2,
    });
    let account =
        json!({"id": "$G", "stream_detail": [{"name": "orders", "consumer_detail": [consumer]}]});
    reply(match request.path()[..] {
        ["varz"] => {
            json!({"server_id": name, "server_name": name, "connect_urls": ["leader.example.com:4222"]})
        }
        _ => {
            json!({"server_id": name, "meta_cluster": {"cluster_size": 2}, "account_details": [account]})
        }
    })
}

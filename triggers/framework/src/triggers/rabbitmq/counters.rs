//! The counters of queues, from the statistics of the management API.

use neap_units::QueueCounters;
use serde_json::Value;

use crate::high_water_mark::HighWaterMark;

/// The totals of one trigger. RabbitMQ samples lengths and totals at different times, so their sums can dip.
#[derive(Default)]
pub(super) struct Totals {
    arrived: HighWaterMark,
    completed: HighWaterMark,
}

impl Totals {
    /// Adds up `queues`, whatever `operation` says, because the same pods work on all of them.
    pub(super) fn counters(&self, queues: &[Value]) -> QueueCounters {
        let sum =
            |of_queue: fn(&Value) -> u64| queues.iter().map(of_queue).fold(0, u64::saturating_add);
        let waiting = sum(|queue| count(&queue["messages_ready"]));
        // Totals appear with the first delivery, and never with `rates_mode = none`. Consumers over AMQP 1.0 or MQTT add
        // nothing to them. A message that someone has fetched in the web interface must not hide that.
        let counted = match sum(|queue| count(&queue["consumers"])) {
            0 => sum(delivered),
            _ => sum(delivered_to_consumers),
        };
        if counted == 0 {
            return QueueCounters::Depth(waiting);
        }
        let traffic = sum(enqueued).saturating_add(sum(delivered));
        QueueCounters::Shared {
            arrived: self.arrived.raise(sum(arrived), traffic),
            completed: self.completed.raise(sum(completed), sum(delivered)),
            waiting,
            in_flight: Some(sum(unacknowledged)),
        }
    }
}

/// Each estimate misses some: the first dead letters from other queues, the second messages that expired or were purged.
fn arrived(queue: &Value) -> u64 {
    enqueued(queue).max(completed(queue).saturating_add(count(&queue["messages"])))
}

/// A delivery ends with an acknowledgement or a rejection. RabbitMQ has no total of the latter.
fn completed(queue: &Value) -> u64 {
    delivered(queue).saturating_sub(unacknowledged(queue))
}

/// A message that is put back arrives again.
fn enqueued(queue: &Value) -> u64 {
    let totals = &queue["message_stats"];
    count(&totals["publish"]).saturating_add(count(&totals["redeliver"]))
}

fn delivered(queue: &Value) -> u64 {
    count(&queue["message_stats"]["deliver_get"])
}

/// Leaves out `basic.get`, which the web interface uses.
fn delivered_to_consumers(queue: &Value) -> u64 {
    let totals = &queue["message_stats"];
    count(&totals["deliver"]).saturating_add(count(&totals["deliver_no_ack"]))
}

fn unacknowledged(queue: &Value) -> u64 {
    count(&queue["messages_unacknowledged"])
}

/// A queue lacks counts while it is new, and totals while it is unused.
fn count(number: &Value) -> u64 {
    number.as_u64().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn queue(ready: u64, unacknowledged: u64, totals: Value) -> Value {
        json!({
            "messages": ready + unacknowledged, "messages_ready": ready,
            "messages_unacknowledged": unacknowledged, "message_stats": totals,
        })
    }

    fn shared(arrived: u64, completed: u64, waiting: u64, in_flight: u64) -> QueueCounters {
        QueueCounters::Shared {
            arrived,
            completed,
            waiting,
            in_flight: Some(in_flight),
        }
    }

    #[test]
    fn queues_with_and_without_totals_are_added() {
        let totals = Totals::default();
        let unread = queue(3, 0, json!({"publish": 3}));
        assert_eq!(
            totals.counters(std::slice::from_ref(&unread)),
            QueueCounters::Depth(3)
        );
        let dead_letters = queue(3, 2, json!({"publish": 1, "deliver_get": 62, "ack": 10}));
        assert_eq!(
            totals.counters(&[unread, dead_letters, json!({"name": "new"})]),
            shared(68, 60, 6, 2)
        );
    }

    #[test]
    fn totals_that_miss_the_consumers_are_not_used() {
        let counters = |totals: Value| {
            let mut consumed = queue(9, 0, totals);
            consumed["consumers"] = json!(2);
            Totals::default().counters(&[consumed])
        };
        let fetched = json!({"deliver_get": 1, "get": 1, "deliver": 0});
        assert_eq!(counters(fetched), QueueCounters::Depth(9));
        for name in ["deliver", "deliver_no_ack"] {
            let totals = json!({"deliver_get": 1, name: 1});
            assert_eq!(counters(totals), shared(10, 1, 9, 0));
        }
    }

    #[test]
    fn totals_only_fall_in_a_reset() {
        let totals = Totals::default();
        let poll = |ready: u64, unacknowledged: u64, delivered: u64| {
            let statistics = json!({"deliver_get": delivered});
            totals.counters(&[queue(ready, unacknowledged, statistics)])
        };
        assert_eq!(poll(10, 0, 50), shared(60, 50, 10, 0));
        // The lengths show four deliveries before the total does.
        assert_eq!(poll(6, 4, 50), shared(60, 50, 6, 4));
        assert_eq!(poll(6, 0, 54), shared(60, 54, 6, 0));
        assert_eq!(poll(5, 0, 1), shared(6, 1, 5, 0));
    }
}

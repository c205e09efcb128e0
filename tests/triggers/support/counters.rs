//! Checks of what a poll reports besides its value: the counters of a queue, and its own cost.

use neap_connect::traffic;
use neap_units::{PartitionOffsets, QueueCounters};
use serde_json::{Value, json};

use super::{Mode, Relay, Trigger, eventually};

/// Where the totals of Pulsar and NSQ, and the arrivals of beanstalkd begin.
pub(crate) const START: u64 = 1 << 40;

pub(crate) fn shared(arrived: u64, completed: u64, waiting: u64, in_flight: u64) -> QueueCounters {
    QueueCounters::Shared {
        arrived,
        completed,
        waiting,
        in_flight: Some(in_flight),
    }
}

/// Takes the committed position and the end of each partition.
pub(crate) fn partitioned(positions: &[(u64, u64)]) -> QueueCounters {
    let offsets = |(id, &(committed, end))| PartitionOffsets { id, end, committed };
    QueueCounters::Partitioned((0..).zip(positions).map(offsets).collect())
}

impl Trigger {
    /// Waits until the trigger with further fields has these counters. Checks that it has none without a goal for the
    /// wait, and the same value.
    pub(crate) async fn counts(&self, fields: Value, expected: QueueCounters) {
        let plain = self.with(fields);
        eventually(&format!("the counters are {expected:?}"), async || {
            // A new one, because a trigger remembers the highest totals that it has seen.
            let counting = plain.with(json!({"@wantsCounters": true}));
            let (Ok(with), Ok(without)) = (counting.poll().await, plain.poll().await) else {
                return false;
            };
            assert_eq!(without.counters, None);
            with.counters.as_deref() == Some(&expected) && with.values == without.values
        })
        .await;
    }

    /// Returns how many cheap commands a poll reports.
    pub(crate) async fn cheap_commands(&self) -> u32 {
        let (_, traffic) = traffic::record(self.poll()).await;
        traffic.cheap_commands.counts.values().sum()
    }

    /// Checks that each poll reports so many cheap commands, and that all use one connection through `relay`.
    pub(crate) async fn is_cheap(&self, commands: u32, relay: &Relay) {
        relay.set(Mode::Forward).await;
        self.comes_to(7.0).await;
        for _ in 0..3 {
            assert_eq!(self.cheap_commands().await, commands);
        }
        assert_eq!(relay.connections().await, 1);
    }
}

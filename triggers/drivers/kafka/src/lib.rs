//! The `kafka` and `apache-kafka` triggers: the lag of a consumer group.
//!
//! The client is Neap's own, because kafka-protocol reserves memory for any count that a broker claims, and rdkafka opens
//! its own connections, past the check of addresses.
//!
//! It asks only about the topics of a trigger and keeps no others between polls. So its memory does not grow
//! with the size of the Kafka cluster.

mod bootstrap;
mod broker;
mod cluster;
mod fields;
mod idle;
mod isolation;
mod lag;
mod messages;
mod pools;
mod sasl;
mod trigger;
mod versions;
mod wire;

use std::sync::Arc;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver. Triggers of a namespace that use the same cluster share its connections.
#[must_use]
pub fn triggers() -> [TriggerType; 2] {
    let clusters = Arc::new(cluster::Clusters::default());
    let same_clusters = clusters.clone();
    [
        TriggerType::new("kafka", move |config| {
            trigger::build(fields::kafka(config), config, &clusters)
        }),
        TriggerType::new("apache-kafka", move |config| {
            trigger::build(fields::apache_kafka(config), config, &same_clusters)
        }),
    ]
}

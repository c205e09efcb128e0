//! The Redis triggers: the number of elements of a key, or of entries in a stream.
//!
//! The client is Neap's own, because the redis crate opens its own connections to clusters and sentinels, with no limit on
//! the size of a reply.

mod client;
mod fields;
mod jobs;
mod keyspace_events;
mod length;
mod link;
mod ranking;
mod settings;
mod streams;
mod sweeps;
mod unread;
mod xinfo;

use std::sync::Arc;

use link::RedisLinks;
use neap_triggers::driver::TriggerType;
use settings::Deployment;

/// The trigger types of this driver. Triggers of a namespace with equal connection settings share connections.
#[must_use]
pub fn triggers() -> Vec<TriggerType> {
    let links = Arc::new(RedisLinks::default());
    let length_trigger = |name, deployment| {
        let links = Arc::clone(&links);
        TriggerType::new(name, move |config| {
            length::build(name, deployment, config, &links)
        })
    };
    let stream_trigger = |name, deployment| {
        let links = Arc::clone(&links);
        TriggerType::new(name, move |config| {
            streams::build(name, deployment, config, &links)
        })
    };
    vec![
        length_trigger("redis", Deployment::Single),
        length_trigger("redis-cluster", Deployment::Cluster),
        length_trigger("redis-sentinel", Deployment::Sentinel),
        stream_trigger("redis-streams", Deployment::Single),
        stream_trigger("redis-cluster-streams", Deployment::Cluster),
        stream_trigger("redis-sentinel-streams", Deployment::Sentinel),
    ]
}

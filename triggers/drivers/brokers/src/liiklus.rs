//! The `liiklus` trigger: the lag of a consumer group.

use std::collections::BTreeMap;

use jiff::Timestamp;
use neap_connect::{Connector, PollError, Server};
use neap_grpc::Channel;
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{
    BuildResult, LagThresholds, Measured, Metric, Pooled, Pools, Query, TriggerBuilder,
};
use neap_triggers::metadata::{Field, Kind};

pub(crate) const NAME: &str = "liiklus";

const FIELDS: &[Field] = &[
    Field::text("address").required(),
    Field::text("topic").required(),
    Field::text("group").required(),
    Field::new("groupVersion", Kind::Integer(0, u32::MAX as i64)),
    Field::integer("lagThreshold").or_default("10"),
    Field::integer("activationLagThreshold"),
];

/// That of gRPC's clients.
const DEFAULT_PORT: u16 = 443;
const GET_OFFSETS: &str = "/com.github.bsideup.liiklus.LiiklusService/GetOffsets";
const GET_END_OFFSETS: &str = "/com.github.bsideup.liiklus.LiiklusService/GetEndOffsets";

pub(crate) fn build(config: &TriggerConfig, pools: &Pools<Channel>) -> BuildResult {
    let trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("topic"))),
        target: "lagThreshold",
        activation: Some("activationLagThreshold"),
    };
    trigger.polled(metric, |settings| {
        let address = neap_grpc::address_of(settings.text("address"));
        let partitions = Partitions {
            server: config.server(NAME, "address", address, DEFAULT_PORT, None)?,
            group: Group {
                topic: settings.text("topic").to_owned(),
                name: settings.text("group").to_owned(),
                version: settings.count("groupVersion") as u32,
            },
        };
        let query_fields = [
            "topic",
            "group",
            "groupVersion",
            "lagThreshold",
            "activationLagThreshold",
        ];
        Ok(Lag {
            partitions: pools.query(config, &query_fields, partitions)?,
            thresholds: LagThresholds {
                target: settings.count("lagThreshold"),
                activation: settings.count("activationLagThreshold"),
            },
        })
    })
}

#[derive(Clone, prost::Message)]
struct Group {
    #[prost(string, tag = "1")]
    topic: String,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(uint32, tag = "3")]
    version: u32,
}

#[derive(prost::Message)]
struct Topic {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(prost::Message)]
struct Offsets {
    #[prost(btree_map = "uint32, uint64", tag = "1")]
    by_partition: BTreeMap<u32, u64>,
}

struct Partitions {
    server: Server,
    group: Group,
}

impl Connector for Partitions {
    type Connection = Channel;
    /// The lag of each partition.
    type Value = Vec<u64>;

    async fn connect(&self) -> Result<Channel, PollError> {
        Channel::connect(&self.server, &self.server.host).await
    }

    async fn query(&self, channel: &mut Channel) -> Result<Vec<u64>, PollError> {
        let topic = Topic {
            name: self.group.topic.clone(),
        };
        let done: Offsets = channel.call(GET_OFFSETS, self.group.clone()).await?;
        let ends: Offsets = channel.call(GET_END_OFFSETS, topic).await?;
        let lags = ends.by_partition.iter().map(|(partition, end)| {
            end.saturating_sub(done.by_partition.get(partition).copied().unwrap_or(0))
        });
        Ok(lags.collect())
    }

    fn is_reusable(channel: &Channel) -> bool {
        channel.is_reusable()
    }
}

struct Lag {
    partitions: Pooled<Partitions>,
    thresholds: LagThresholds,
}

impl Query for Lag {
    const USES_TARGET: bool = true;

    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        Ok(match &self.partitions.run().await?[..] {
            [] => Measured::empty(),
            lags => self.thresholds.measure(lags),
        })
    }

    fn has_pool(&self) -> bool {
        true
    }
}

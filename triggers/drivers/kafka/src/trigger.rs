//! One poll of a consumer group.

use std::collections::BTreeSet;
use std::sync::Arc;

use neap_connect::{Connector, FieldError, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::Settings;
use parking_lot::Mutex;

use crate::client::Client;
use crate::cluster::{Cluster, Clusters};
use crate::fields;
use crate::lag::{LagRules, Positions};
use crate::messages::{LogEnd, Metadata, Offsets};
use crate::wire::{MAX_NAME, SOURCE_NAME};

pub(crate) fn build(
    trigger: TriggerBuilder<'_>,
    config: &TriggerConfig,
    clusters: &Clusters,
) -> BuildResult {
    let name = match &fields::topics(&trigger.settings)[..] {
        [] => format!("kafka-{}-topics", trigger.settings.text("consumerGroup")),
        topics => format!("kafka-{}", topics.join(",")),
    };
    let metric = Metric {
        name: config.metric_name(&name),
        target: "lagThreshold",
        activation: None,
    };
    trigger.polled(metric, |settings| {
        ConsumerGroup::new(config, settings, clusters)
    })
}

struct ConsumerGroup {
    cluster: Arc<Cluster>,
    name: String,
    /// Empty for all topics for which the group has committed an offset.
    topics: Vec<String>,
    /// The partitions of `topics` that count. Empty for all.
    partitions: BTreeSet<i64>,
    rules: LagRules,
    /// The committed offsets of the last poll. Kept only to exclude persistent lag.
    previous: Option<Mutex<Offsets>>,
}

impl ConsumerGroup {
    fn new(
        config: &TriggerConfig,
        settings: &Settings,
        clusters: &Clusters,
    ) -> Result<Self, FieldError> {
        let (name, topics) = (
            settings.text("consumerGroup").to_owned(),
            fields::topics(settings),
        );
        let mut names = topics
            .iter()
            .map(|topic| ("topic", topic))
            .chain(Some(("consumerGroup", &name)));
        if let Some((field, _)) = names.find(|(_, name)| name.len() > MAX_NAME) {
            return Err(
                settings.invalid(field, &format!("a name may have at most {MAX_NAME} bytes"))
            );
        }
        Ok(Self {
            cluster: clusters.get(config, settings)?,
            name,
            topics,
            partitions: fields::partitions(config)?,
            rules: LagRules::new(settings),
            previous: settings
                .boolean("excludePersistentLag")
                .then(Mutex::default),
        })
    }

    async fn named_topics(&self, client: &mut Client) -> Result<(Metadata, Offsets), PollError> {
        let mut metadata = client.any_broker().metadata(&self.topics).await?;
        if !self.partitions.is_empty() {
            metadata
                .leaders
                .retain(|(_, index), _| self.partitions.contains(&i64::from(*index)));
        }
        let partitions: Vec<_> = metadata.leaders.keys().cloned().collect();
        if partitions.is_empty() {
            return Err(PollError::invalid(
                SOURCE_NAME,
                "the topic has no partition within partitionLimitation",
            ));
        }
        let committed = client
            .committed_offsets(&self.cluster, &self.name, Some(&partitions))
            .await?;
        Ok((metadata, committed))
    }

    async fn consumed_topics(&self, client: &mut Client) -> Result<(Metadata, Offsets), PollError> {
        let committed = client
            .committed_offsets(&self.cluster, &self.name, None)
            .await?;
        let topics: BTreeSet<&str> = committed.keys().map(|(topic, _)| &**topic).collect();
        let topics: Vec<_> = topics.into_iter().map(str::to_owned).collect();
        Ok((client.any_broker().metadata(&topics).await?, committed))
    }
}

impl Connector for ConsumerGroup {
    type Connection = Client;
    type Value = Positions;

    async fn connect(&self) -> Result<Client, PollError> {
        self.cluster.connect_to_any().await.map(Client::new)
    }

    async fn query(&self, client: &mut Client) -> Result<Positions, PollError> {
        let (mut metadata, committed) = if self.topics.is_empty() {
            self.consumed_topics(client).await?
        } else {
            self.named_topics(client).await?
        };
        let newest = client
            .list_offsets(&self.cluster, &metadata, LogEnd::Newest)
            .await?;
        let starts_at_oldest = self.rules.starts_at_oldest;
        metadata
            .leaders
            .retain(|partition, _| starts_at_oldest && !committed.contains_key(partition));
        let oldest = client
            .list_offsets(&self.cluster, &metadata, LogEnd::Oldest)
            .await?;
        Ok(Positions {
            committed,
            oldest,
            newest,
        })
    }

    fn is_reusable(client: &Client) -> bool {
        client.is_reusable()
    }
}

impl Query for ConsumerGroup {
    const USES_TARGET: bool = true;

    async fn read(&self, _: jiff::Timestamp) -> Result<Measured, PollError> {
        let positions = self.cluster.pool.run_query(self).await?;
        let previous = match &self.previous {
            Some(previous) => std::mem::replace(&mut *previous.lock(), positions.committed.clone()),
            None => Offsets::new(),
        };
        let (lag, is_active) = self.rules.measure(&positions, &previous);
        Ok(Measured::value(lag as f64).active_if(is_active))
    }

    fn has_pool(&self) -> bool {
        true
    }
}

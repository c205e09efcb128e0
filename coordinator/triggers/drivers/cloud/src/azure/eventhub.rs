//! The `azure-eventhub` trigger: the events that a consumer group has not processed.

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::xml::text_of;
use neap_connect::{FieldError, Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, LagThresholds, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, Settings};

use super::checkpoints::{self, Checkpoints};
use super::connection_string::ConnectionString;
use super::{Endpoint, check_login, servicebus_namespace};

pub(crate) const NAME: &str = "azure-eventhub";

const FIELDS: &[Field] = &[
    Field::at_least("unprocessedEventThreshold", 1).or_default("64"),
    Field::integer("activationUnprocessedEventThreshold"),
    Field::integer("stalePartitionInfoThreshold").or_default("10000"),
    Field::text("connection").from(&[Origin::Auth, Origin::Env]),
    Field::text("consumerGroup").or_default("$Default"),
    Field::text("storageConnection").from(&[Origin::Auth, Origin::Env]),
    Field::text("storageAccountName"),
    Field::text("blobContainer"),
    Field::text("eventHubNamespace").from(&[Origin::Metadata, Origin::Env]),
    Field::text("eventHubName").from(&[Origin::Metadata, Origin::Env]),
    Field::text("checkpointStrategy"),
];

/// Number of checkpoints that are read at the same time.
const CONCURRENCY: usize = 8;

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    trigger.check_result(&servicebus_namespace::domain(config));
    check_login(&mut trigger, config, "eventHubNamespace");
    if config.uses_azure_identity() == Ok(true) {
        trigger.require(
            &["eventHubName"],
            "the podIdentity azure-workload requires it",
        );
        trigger.require_either("storageAccountName", "storageConnection");
        if trigger.has("storageAccountName") {
            trigger.check_result(&checkpoints::domain(config));
        }
    } else {
        trigger.require(
            &["storageConnection"],
            "it is required without a podIdentity",
        );
        if entity_path(&trigger.settings).is_none() {
            trigger.require(
                &["eventHubName"],
                "a connection without EntityPath requires it",
            );
            let connection = format!(
                "{};EntityPath={}",
                trigger.text("connection"),
                trigger.text("eventHubName")
            );
            trigger.set_text("connection", connection);
        }
    }
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("consumerGroup"))),
        target: "unprocessedEventThreshold",
        activation: Some("activationUnprocessedEventThreshold"),
    };
    trigger.polled(metric, |settings| Hub::new(config, settings))
}

fn entity_path(settings: &Settings) -> Option<&str> {
    ConnectionString::of(settings, "connection").get("EntityPath")
}

struct Hub {
    http: Http,
    url: String,
    checkpoints: Checkpoints,
    thresholds: LagThresholds,
    max_staleness: u64,
}

/// A partition, with the sequence numbers of its oldest and newest event.
struct Partition {
    id: u32,
    first: i64,
    last: i64,
}

impl Hub {
    fn new(config: &TriggerConfig, settings: &Settings) -> Result<Self, FieldError> {
        let Endpoint { http, url } = servicebus_namespace::endpoint(
            config.http(NAME, &settings.tls_options())?,
            "https://eventhubs.azure.net",
            settings.text("eventHubNamespace"),
            config,
            settings,
        )?;
        let hub = escape(entity_path(settings).unwrap_or(settings.text("eventHubName")));
        let group = escape(settings.text("consumerGroup"));
        let host = url.rsplit('/').next().unwrap_or_default();
        Ok(Self {
            http,
            checkpoints: Checkpoints::new(config, settings, host, &hub)?,
            url: format!("{url}/{hub}/consumergroups/{group}/partitions?api-version=2015-01"),
            thresholds: LagThresholds {
                target: settings.count("unprocessedEventThreshold"),
                activation: settings.count("activationUnprocessedEventThreshold"),
            },
            max_staleness: settings.count("stalePartitionInfoThreshold"),
        })
    }

    async fn partitions(&self) -> Result<Vec<Partition>, PollError> {
        let response = self.http.fetch(&self.url).await?;
        let feed = response.xml()?;
        let entries = feed.split(|element| element.name == "entry").skip(1);
        let partitions: Option<Vec<_>> = entries
            .map(|entry| {
                Some(Partition {
                    id: text_of(entry, "title")?.parse().ok()?,
                    first: text_of(entry, "BeginSequenceNumber")?.parse().ok()?,
                    last: text_of(entry, "EndSequenceNumber")?.parse().ok()?,
                })
            })
            .collect();
        partitions
            .filter(|partitions| !partitions.is_empty())
            .ok_or_else(|| response.invalid("it is not a list of partitions"))
    }

    async fn lag(&self, Partition { id, first, last }: Partition) -> Result<u64, PollError> {
        if last < 0 {
            return Ok(0);
        }
        Ok(match self.checkpoints.of(id).await? {
            // All events have expired.
            None if first >= last && last > 0 => 0,
            None => last.abs_diff(first.max(0)) + 1,
            Some(done) if done <= last => last.abs_diff(done),
            // The consumer has moved on since the partitions were read.
            Some(done) if done.abs_diff(last) < self.max_staleness => 0,
            // The sequence numbers have wrapped around.
            Some(done) => i64::MAX.abs_diff(done - last),
        })
    }
}

impl Query for Hub {
    const USES_TARGET: bool = true;

    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let lags: Vec<u64> = stream::iter(self.partitions().await?)
            .map(|partition| self.lag(partition))
            .buffer_unordered(CONCURRENCY)
            .try_collect()
            .await?;
        Ok(self.thresholds.measure(&lags))
    }
}

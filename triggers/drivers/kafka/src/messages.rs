//! The requests that the triggers need.
//!
//! No memory is reserved for the length of an array, so a wrong one only ends the message early.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use neap_connect::{Decoder, PollError};

use crate::broker::Address;
use crate::cluster::Cluster;
use crate::versions::Api;
use crate::wire::{Request, SOURCE_NAME, UNKNOWN_TOPIC, check_code, name, no_error, text};

/// Maximum number of brokers that a poll asks at once.
const MAX_PARALLEL: usize = 16;
/// Time that other requests get after one has failed. Cancelling them closes their connections.
const GRACE: Duration = Duration::from_secs(1);

/// Topic and index.
pub(crate) type Partition = (Arc<str>, i32);
pub(crate) type Offsets = BTreeMap<Partition, i64>;

/// Which broker leads which partition.
#[derive(Default)]
pub(crate) struct Metadata {
    pub(crate) brokers: BTreeMap<i32, Address>,
    pub(crate) leaders: BTreeMap<Partition, i32>,
}

/// An end of a partition.
#[derive(Clone, Copy)]
pub(crate) enum LogEnd {
    Newest,
    /// Where the oldest open transaction begins, or else the newest. Consumers with `read_committed` stop there.
    Stable,
    Oldest,
}

impl Cluster {
    pub(crate) async fn metadata(&self, topics: &[String]) -> Result<Metadata, PollError> {
        let write = |request: Request| {
            let (creates_topics, lists_permissions) = ([0], [0, 0]);
            request
                .array(topics, |request, topic| request.name(topic))
                .raw(&creates_topics)
                .since(8, &lists_permissions)
        };
        let (version, body) = self.call_any(Api::Metadata, &write).await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        let mut metadata = Metadata::default();
        let _throttle_time = fields.i32()?;
        for _ in 0..fields.i32()? {
            metadata.brokers.insert(fields.i32()?, address(fields)?);
            let _rack = text(fields)?;
        }
        let (_cluster, _controller) = (text(fields)?, fields.i32()?);
        for _ in 0..fields.i32()? {
            match fields.i16()? {
                UNKNOWN_TOPIC => {}
                code => check_code(code)?,
            }
            let (topic, _is_internal) = (Arc::<str>::from(name(fields)?), fields.u8()?);
            for _ in 0..fields.i32()? {
                // An error matters only if the partition counts and has no leader.
                let (_error, index, leader) = (fields.i16()?, fields.i32()?, fields.i32()?);
                if version >= 7 {
                    let _leader_epoch = fields.i32()?;
                }
                let (_replicas, _in_sync) = (broker_ids(fields)?, broker_ids(fields)?);
                if version >= 5 {
                    let _offline = broker_ids(fields)?;
                }
                metadata.leaders.insert((topic.clone(), index), leader);
            }
            if version >= 8 {
                let _permissions = fields.i32()?;
            }
        }
        // As in KEDA, it is enough that one of the topics exists.
        if metadata.leaders.is_empty() && !topics.is_empty() {
            check_code(UNKNOWN_TOPIC)?;
        }
        Ok(metadata)
    }

    /// Returns the broker that stores the offsets of a group.
    pub(crate) async fn find_coordinator(&self, group: &str) -> Result<Address, PollError> {
        let is_transaction = 0;
        let write = |request: Request| request.name(group).raw(&[is_transaction]);
        let (_, body) = self.call_any(Api::FindCoordinator, &write).await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        let _throttle_time = fields.i32()?;
        no_error(fields)?;
        let (_message, _id) = (text(fields)?, fields.i32()?);
        address(fields)
    }

    /// Returns the offsets that a group has committed for the sorted `partitions`, or for any partition.
    pub(crate) async fn committed_offsets(
        &self,
        coordinator: &Address,
        group: &str,
        partitions: Option<&[Partition]>,
    ) -> Result<Offsets, PollError> {
        let write = |request: Request| match partitions {
            Some(partitions) => by_topic(request.name(group), partitions, |request| request),
            None => request.name(group).i32(-1),
        };
        let (version, body) = self.call(coordinator, Api::OffsetFetch, &write).await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        let _throttle_time = fields.i32()?;
        let offsets = offsets(fields, |fields| {
            let offset = fields.i64()?;
            if version >= 5 {
                let _leader_epoch = fields.i32()?;
            }
            let _metadata = text(fields)?;
            no_error(fields).map(|()| offset)
        })?;
        no_error(fields).map(|()| offsets)
    }

    /// Asks the leaders for one end of each partition in `metadata`.
    pub(crate) async fn list_offsets(
        &self,
        metadata: &Metadata,
        end: LogEnd,
    ) -> Result<Offsets, PollError> {
        let mut by_leader = BTreeMap::<i32, (&Address, Vec<Partition>)>::new();
        for (partition, leader) in &metadata.leaders {
            let address = metadata.brokers.get(leader);
            let address = address
                .ok_or_else(|| PollError::refused(SOURCE_NAME, "a partition has no leader"))?;
            let (_, partitions) = by_leader.entry(*leader).or_insert((address, Vec::new()));
            partitions.push(partition.clone());
        }
        let (mut running, mut offsets) = (FuturesUnordered::new(), Offsets::new());
        loop {
            while running.len() < MAX_PARALLEL
                && let Some((_, (leader, partitions))) = by_leader.pop_first()
            {
                running.push(self.offsets_at(leader, partitions, end));
            }
            match running.next().await {
                None => return Ok(offsets),
                Some(Ok(listed)) => offsets.extend(listed),
                Some(Err(error)) => {
                    let _ = tokio::time::timeout(GRACE, running.count()).await;
                    return Err(error);
                }
            }
        }
    }

    /// Returns one end of each of the sorted `partitions`.
    async fn offsets_at(
        &self,
        leader: &Address,
        partitions: Vec<Partition>,
        end: LogEnd,
    ) -> Result<Offsets, PollError> {
        let (api, timestamp, reads_committed) = match end {
            LogEnd::Newest => (Api::ListOffsets, -1_i64, [0]),
            LogEnd::Stable => (Api::ListStableOffsets, -1, [1]),
            LogEnd::Oldest => (Api::ListOffsets, -2, [0]),
        };
        let write = |request: Request| {
            let (not_a_replica, any_leader_epoch) = (-1, [0xff; 4]);
            let request = request.i32(not_a_replica).since(2, &reads_committed);
            by_topic(request, &partitions, |request| {
                request
                    .since(4, &any_leader_epoch)
                    .raw(&timestamp.to_be_bytes())
            })
        };
        let (version, body) = self.call(leader, api, &write).await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        if version >= 2 {
            let _throttle_time = fields.i32()?;
        }
        let listed = offsets(fields, |fields| {
            no_error(fields)?;
            let (_timestamp, offset) = (fields.i64()?, fields.i64()?);
            if version >= 4 {
                let _leader_epoch = fields.i32()?;
            }
            Ok(offset)
        })?;
        let asked: Option<Offsets> = partitions
            .into_iter()
            .map(|partition| listed.get(&partition).map(|offset| (partition, *offset)))
            .collect();
        asked.ok_or_else(|| PollError::invalid(SOURCE_NAME, "a partition has no offset"))
    }
}

/// Writes an array of topics with their partitions. `write` adds what follows the index of each partition.
fn by_topic(
    request: Request,
    partitions: &[Partition],
    write: impl Fn(Request) -> Request,
) -> Request {
    let topics: Vec<_> = partitions.chunk_by(|a, b| a.0 == b.0).collect();
    request.array(&topics, |request, partitions| {
        let (topic, _) = &partitions[0];
        request
            .name(topic)
            .array(partitions, |request, (_, index)| write(request.i32(*index)))
    })
}

/// Reads an array of topics with their partitions. Leaves out negative offsets, which mean that there is none.
fn offsets(
    fields: &mut Decoder<'_>,
    read_offset: impl Fn(&mut Decoder<'_>) -> Result<i64, PollError>,
) -> Result<Offsets, PollError> {
    let mut offsets = Offsets::new();
    for _ in 0..fields.i32()? {
        let topic: Arc<str> = name(fields)?.into();
        for _ in 0..fields.i32()? {
            if let (index, offset @ 0..) = (fields.i32()?, read_offset(fields)?) {
                offsets.insert((topic.clone(), index), offset);
            }
        }
    }
    Ok(offsets)
}

fn broker_ids<'a>(fields: &mut Decoder<'a>) -> Result<&'a [u8], PollError> {
    let count = fields.i32()?;
    fields.bytes(i64::from(count) * 4)
}

fn address(fields: &mut Decoder<'_>) -> Result<Address, PollError> {
    let host = name(fields)?.to_owned();
    Ok((
        host,
        fields.i32()?.try_into().map_err(|_| fields.malformed())?,
    ))
}

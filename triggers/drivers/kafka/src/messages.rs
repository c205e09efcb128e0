//! The requests that the triggers need, in versions that every broker from 1.0 to 4 accepts.
//!
//! No memory is reserved for the length of an array, so a wrong one only ends the message early.

use std::collections::BTreeMap;
use std::sync::Arc;

use neap_connect::{Decoder, PollError};

use crate::broker::{Address, Broker};
use crate::wire::{Request, SOURCE_NAME, UNKNOWN_TOPIC, check_code, name, no_error, text};

const LIST_OFFSETS: i16 = 2;
const METADATA: i16 = 3;
const OFFSET_FETCH: i16 = 9;
const FIND_COORDINATOR: i16 = 10;
const SASL_HANDSHAKE: i16 = 17;
const SASL_AUTHENTICATE: i16 = 36;

/// Topic and index.
pub(crate) type Partition = (Arc<str>, i32);
pub(crate) type Offsets = BTreeMap<Partition, i64>;

/// Which broker leads which partition.
#[derive(Default)]
pub(crate) struct Metadata {
    pub(crate) brokers: BTreeMap<i32, Address>,
    pub(crate) leaders: BTreeMap<Partition, i32>,
}

/// An end of a partition, as the timestamp that asks for it.
#[derive(Clone, Copy)]
pub(crate) enum LogEnd {
    Newest = -1,
    Oldest = -2,
}

impl Broker {
    pub(crate) async fn metadata(&mut self, topics: &[String]) -> Result<Metadata, PollError> {
        let creates_topics = 0;
        let request = Request::new(METADATA, 4).array(topics, |request, topic| request.name(topic));
        let body = self.call(request.raw(&[creates_topics])).await?;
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
                let (_replicas, _in_sync) = (broker_ids(fields)?, broker_ids(fields)?);
                metadata.leaders.insert((topic.clone(), index), leader);
            }
        }
        // As in KEDA, it is enough that one of the topics exists.
        if metadata.leaders.is_empty() && !topics.is_empty() {
            check_code(UNKNOWN_TOPIC)?;
        }
        Ok(metadata)
    }

    /// Returns the broker that stores the offsets of a group.
    pub(crate) async fn find_coordinator(&mut self, group: &str) -> Result<Address, PollError> {
        let is_transaction = 0;
        let body = self
            .call(
                Request::new(FIND_COORDINATOR, 1)
                    .name(group)
                    .raw(&[is_transaction]),
            )
            .await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        let _throttle_time = fields.i32()?;
        no_error(fields)?;
        let (_message, _id) = (text(fields)?, fields.i32()?);
        address(fields)
    }

    /// Returns the offsets that a group has committed for the sorted `partitions`, or for any partition.
    pub(crate) async fn committed_offsets(
        &mut self,
        group: &str,
        partitions: Option<&[Partition]>,
    ) -> Result<Offsets, PollError> {
        let request = Request::new(OFFSET_FETCH, 3).name(group);
        let request = match partitions {
            Some(partitions) => by_topic(request, partitions, &[]),
            None => request.i32(-1),
        };
        let body = self.call(request).await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        let _throttle_time = fields.i32()?;
        let offsets = offsets(fields, |fields| {
            let (offset, _metadata) = (fields.i64()?, text(fields)?);
            no_error(fields).map(|()| offset)
        })?;
        no_error(fields).map(|()| offsets)
    }

    /// Returns one end of the sorted `partitions`, which this broker leads.
    pub(crate) async fn list_offsets(
        &mut self,
        partitions: &[Partition],
        end: LogEnd,
    ) -> Result<Offsets, PollError> {
        let not_a_replica = -1;
        let request = Request::new(LIST_OFFSETS, 1).i32(not_a_replica);
        let body = self
            .call(by_topic(request, partitions, &(end as i64).to_be_bytes()))
            .await?;
        offsets(&mut Decoder::new(SOURCE_NAME, &body), |fields| {
            no_error(fields)?;
            let _timestamp = fields.i64()?;
            fields.i64()
        })
    }

    pub(crate) async fn begin_sasl(&mut self, mechanism: &str) -> Result<(), PollError> {
        let body = self
            .call(Request::new(SASL_HANDSHAKE, 1).name(mechanism))
            .await?;
        no_error(&mut Decoder::new(SOURCE_NAME, &body))
    }

    /// Sends one message of a SASL mechanism, and returns the answer.
    pub(crate) async fn authenticate(
        &mut self,
        message: impl AsRef<[u8]>,
    ) -> Result<Vec<u8>, PollError> {
        let body = self
            .call(Request::new(SASL_AUTHENTICATE, 0).bytes(message.as_ref()))
            .await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        no_error(fields)?;
        let _message = text(fields)?;
        Ok(fields.sized_bytes()?.to_vec())
    }
}

/// Writes an array of topics with their partitions. `suffix` follows the index of each partition.
fn by_topic(request: Request, partitions: &[Partition], suffix: &[u8]) -> Request {
    let topics: Vec<_> = partitions.chunk_by(|a, b| a.0 == b.0).collect();
    request.array(&topics, |request, partitions| {
        let (topic, _) = &partitions[0];
        request
            .name(topic)
            .array(partitions, |request, (_, index)| {
                request.i32(*index).raw(suffix)
            })
    })
}

/// Reads an array of topics with their partitions. Leaves out negative offsets, which mean that there is none.
fn offsets(
    fields: &mut Decoder<'_>,
    read_offset: fn(&mut Decoder<'_>) -> Result<i64, PollError>,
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

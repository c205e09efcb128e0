//! Encoding of records on disk and in snapshots: a version, a checksum and postcard.
//!
//! The record types belong to this crate, so an upgrade of openraft cannot change the format.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::types::{
    Command, Entry, LogId, Membership, Payload, Peer, SnapshotMeta, StoredMembership, Vote, log_id,
};

/// Version of all records below. Members do not negotiate it. `docs/internals/formats.md` says how to change
/// a record.
pub(crate) const FORMAT: u8 = 1;

/// Size of the version and the CRC-32.
const HEADER: usize = 1 + 4;

/// Bytes that do not decode to a record.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum CodecError {
    /// Shorter than a header.
    #[error("record of {0} bytes is too short")]
    Short(usize),
    /// Written by a later version.
    #[error("record has format {0}; this version reads up to {FORMAT}")]
    Format(u8),
    /// The checksum does not match.
    #[error("record has checksum {found:08x}; its content has {computed:08x}")]
    Checksum { found: u32, computed: u32 },
    /// The checksum matches, but the content does not decode.
    #[error("cannot decode record: {0}")]
    Content(String),
}

/// Prefixes `body` with the version and the checksum.
fn add_header(body: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEADER + body.len());
    out.push(FORMAT);
    out.extend_from_slice(&crc32fast::hash(body).to_le_bytes());
    out.extend_from_slice(body);
    out
}

/// Checks the version and the checksum, and returns the body.
fn remove_header(bytes: &[u8]) -> Result<&[u8], CodecError> {
    let Some((header, body)) = bytes.split_at_checked(HEADER) else {
        return Err(CodecError::Short(bytes.len()));
    };
    let [version, crc @ ..] = header else {
        return Err(CodecError::Short(bytes.len()));
    };
    if *version == 0 || *version > FORMAT {
        return Err(CodecError::Format(*version));
    }
    let found = u32::from_le_bytes(crc.try_into().map_err(|_| CodecError::Short(bytes.len()))?);
    let computed = crc32fast::hash(body);
    if found != computed {
        return Err(CodecError::Checksum { found, computed });
    }
    Ok(body)
}

fn to_postcard<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    postcard::to_vec(value).map_err(|error| CodecError::Content(error.to_string()))
}

fn from_postcard<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(CodecError::Content(format!(
            "{} unexpected bytes at the end",
            rest.len()
        ))),
        Err(error) => Err(CodecError::Content(error.to_string())),
    }
}

/// A value that is stored with a version and a checksum.
pub(crate) trait Record: Sized {
    /// Encodes the value with its header.
    fn to_bytes(&self) -> Result<Vec<u8>, CodecError>;
    /// Decodes what [`to_bytes`](Record::to_bytes) returned.
    fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError>;
}

#[derive(Serialize, Deserialize)]
struct LogIdRecord {
    term: u64,
    node: u64,
    index: u64,
}

impl From<&LogId> for LogIdRecord {
    fn from(id: &LogId) -> Self {
        Self {
            term: id.leader_id.term,
            node: id.leader_id.node_id,
            index: id.index,
        }
    }
}

impl TryFrom<LogIdRecord> for LogId {
    type Error = CodecError;

    fn try_from(id: LogIdRecord) -> Result<Self, CodecError> {
        if id.index == u64::MAX {
            let reason = format!("no entry can follow index {}", id.index);
            return Err(CodecError::Content(reason));
        }
        Ok(log_id(id.term, id.node, id.index))
    }
}

#[derive(Serialize, Deserialize)]
struct MembershipRecord {
    /// Sets of voters: one, or two while the membership changes.
    configs: Vec<Vec<u64>>,
    /// All members, including learners.
    members: Vec<(u64, Peer)>,
}

impl From<&Membership> for MembershipRecord {
    fn from(membership: &Membership) -> Self {
        let configs = membership.get_joint_config().iter();
        Self {
            configs: configs.map(|ids| ids.iter().copied().collect()).collect(),
            members: membership
                .nodes()
                .map(|(id, peer)| (*id, peer.clone()))
                .collect(),
        }
    }
}

/// Openraft would take any member for a majority.
fn no_voters() -> CodecError {
    CodecError::Content("membership without voters".to_owned())
}

impl TryFrom<MembershipRecord> for Membership {
    type Error = CodecError;

    fn try_from(record: MembershipRecord) -> Result<Self, CodecError> {
        if record.configs.is_empty() && record.members.is_empty() {
            return Ok(Membership::default());
        }
        if record.configs.is_empty() {
            return Err(no_voters());
        }
        let configs = record
            .configs
            .into_iter()
            .map(|ids| ids.into_iter().collect())
            .collect();
        let members: std::collections::BTreeMap<u64, Peer> = record.members.into_iter().collect();
        Membership::new(configs, members).map_err(|error| CodecError::Content(error.to_string()))
    }
}

#[derive(Serialize, Deserialize)]
enum PayloadRecord {
    Blank,
    Command(Command),
    Membership(MembershipRecord),
}

/// Encodes the payload of an entry, for the network and as part of the entry's record on disk.
pub(crate) fn payload_to_bytes(payload: &Payload) -> Result<Vec<u8>, CodecError> {
    let record = match payload {
        Payload::Blank => PayloadRecord::Blank,
        Payload::Normal(command) => PayloadRecord::Command(command.clone()),
        Payload::Membership(membership) => PayloadRecord::Membership(membership.into()),
    };
    let mut bytes = vec![FORMAT];
    bytes.extend(to_postcard(&record)?);
    Ok(bytes)
}

/// Decodes what [`payload_to_bytes`] returned.
pub(crate) fn payload_from_bytes(bytes: &[u8]) -> Result<Payload, CodecError> {
    match bytes.split_first() {
        None => Err(CodecError::Short(0)),
        Some((&version, _)) if version == 0 || version > FORMAT => Err(CodecError::Format(version)),
        Some((_, record)) => Ok(match from_postcard(record)? {
            PayloadRecord::Blank => Payload::Blank,
            PayloadRecord::Command(command) => Payload::Normal(command),
            // Only a snapshot may precede the first membership.
            PayloadRecord::Membership(record) if record.configs.is_empty() => {
                return Err(no_voters());
            }
            PayloadRecord::Membership(record) => Payload::Membership(record.try_into()?),
        }),
    }
}

#[derive(Serialize, Deserialize)]
struct EntryRecord {
    id: LogIdRecord,
    payload: Vec<u8>,
}

impl Record for Entry {
    fn to_bytes(&self) -> Result<Vec<u8>, CodecError> {
        let payload = payload_to_bytes(&self.payload)?;
        let id = (&self.log_id).into();
        Ok(add_header(&to_postcard(&EntryRecord { id, payload })?))
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        let record: EntryRecord = from_postcard(remove_header(bytes)?)?;
        Ok(Entry {
            log_id: record.id.try_into()?,
            payload: payload_from_bytes(&record.payload)?,
        })
    }
}

#[derive(Serialize, Deserialize)]
struct VoteRecord {
    term: u64,
    node: u64,
    committed: bool,
}

impl Record for Vote {
    fn to_bytes(&self) -> Result<Vec<u8>, CodecError> {
        let record = VoteRecord {
            term: self.leader_id.term,
            node: self.leader_id.node_id,
            committed: self.committed,
        };
        Ok(add_header(&to_postcard(&record)?))
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        let record: VoteRecord = from_postcard(remove_header(bytes)?)?;
        Ok(if record.committed {
            Vote::new_committed(record.term, record.node)
        } else {
            Vote::new(record.term, record.node)
        })
    }
}

impl Record for Option<LogId> {
    fn to_bytes(&self) -> Result<Vec<u8>, CodecError> {
        Ok(add_header(&to_postcard(
            &self.as_ref().map(LogIdRecord::from),
        )?))
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        let record: Option<LogIdRecord> = from_postcard(remove_header(bytes)?)?;
        record.map(LogId::try_from).transpose()
    }
}

#[derive(Serialize, Deserialize)]
struct SnapshotMetaRecord {
    /// Last entry in the snapshot.
    last: Option<LogIdRecord>,
    /// The entry that set the membership.
    membership_at: Option<LogIdRecord>,
    membership: MembershipRecord,
}

impl Record for SnapshotMeta {
    fn to_bytes(&self) -> Result<Vec<u8>, CodecError> {
        let record = SnapshotMetaRecord {
            last: self.last_log_id.as_ref().map(LogIdRecord::from),
            membership_at: self
                .last_membership
                .log_id()
                .as_ref()
                .map(LogIdRecord::from),
            membership: self.last_membership.membership().into(),
        };
        Ok(add_header(&to_postcard(&record)?))
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        let record: SnapshotMetaRecord = from_postcard(remove_header(bytes)?)?;
        let at = record.membership_at.map(LogId::try_from).transpose()?;
        Ok(SnapshotMeta {
            last_log_id: record.last.map(LogId::try_from).transpose()?,
            last_membership: StoredMembership::new(at, record.membership.try_into()?),
        })
    }
}

/// The identity of a member, as stored on its disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// `LINEAGE.GENERATION`.
    pub(crate) cluster: String,
    /// Id of the member in that cluster.
    pub(crate) node: u64,
    /// Whether this member formed the cluster. If its log is still empty, it has to finish forming
    /// it.
    pub(crate) founder: bool,
}

impl Record for Identity {
    fn to_bytes(&self) -> Result<Vec<u8>, CodecError> {
        Ok(add_header(&to_postcard(self)?))
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        from_postcard(remove_header(bytes)?)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use bytes::Bytes;

    use super::*;

    fn peer(name: &str) -> Peer {
        Peer {
            name: name.into(),
            address: format!("{name}:9701"),
        }
    }

    fn entries() -> Vec<Entry> {
        let members = BTreeMap::from([(1, peer("a")), (4, peer("b"))]);
        let configs = vec![BTreeSet::from([1]), BTreeSet::from([1, 4])];
        let membership = Membership::new(configs, members).unwrap();
        [
            Payload::Blank,
            Payload::Normal(Command::App(Bytes::from_static(b"\x01state"))),
            Payload::Normal(Command::AllocateId { name: "c".into() }),
            Payload::Normal(Command::RecordFormat { node: 4, format: 2 }),
            Payload::Membership(membership),
        ]
        .into_iter()
        .zip(7..)
        .map(|(payload, index)| Entry {
            log_id: log_id(3, 4, index),
            payload,
        })
        .collect()
    }

    #[test]
    fn every_record_is_decoded_as_it_was_encoded() {
        for entry in entries() {
            assert_eq!(
                Entry::from_bytes(&entry.to_bytes().unwrap()).unwrap(),
                entry
            );
        }
        for vote in [Vote::new(3, 1), Vote::new_committed(4, 2)] {
            assert_eq!(Vote::from_bytes(&vote.to_bytes().unwrap()).unwrap(), vote);
        }
        for id in [None, Some(log_id(1, 2, 3))] {
            assert_eq!(
                Option::<LogId>::from_bytes(&id.to_bytes().unwrap()).unwrap(),
                id
            );
        }
        let Payload::Membership(membership) = &entries()[4].payload else {
            panic!("no membership");
        };
        for meta in [
            SnapshotMeta::default(),
            SnapshotMeta {
                last_log_id: Some(log_id(3, 4, 11)),
                last_membership: StoredMembership::new(Some(log_id(3, 4, 11)), membership.clone()),
            },
        ] {
            assert_eq!(
                SnapshotMeta::from_bytes(&meta.to_bytes().unwrap()).unwrap(),
                meta
            );
        }
        let identity = Identity {
            cluster: "a1.1".into(),
            node: 7,
            founder: true,
        };
        assert_eq!(
            Identity::from_bytes(&identity.to_bytes().unwrap()).unwrap(),
            identity
        );
    }

    #[test]
    fn any_flipped_bit_is_detected() {
        for entry in entries() {
            let good = entry.to_bytes().unwrap();
            for bit in 0..good.len() * 8 {
                let mut bad = good.clone();
                bad[bit / 8] ^= 1 << (bit % 8);
                assert!(Entry::from_bytes(&bad).is_err(), "bit {bit} of {entry:?}");
            }
        }
    }

    #[test]
    fn a_truncated_record_is_detected() {
        let good = entries()[1].to_bytes().unwrap();
        for length in 0..good.len() {
            assert!(
                Entry::from_bytes(&good[..length]).is_err(),
                "{length} bytes"
            );
        }
    }

    #[test]
    fn impossible_records_are_refused() {
        let mut last = entries().remove(0);
        last.log_id.index = u64::MAX;
        let error = Entry::from_bytes(&last.to_bytes().unwrap()).unwrap_err();
        assert!(error.to_string().contains("no entry can follow"), "{error}");

        let members = BTreeMap::from([(1, peer("a"))]);
        for membership in [
            Membership::default(),
            Membership::new(Vec::new(), members).unwrap(),
        ] {
            let meta = SnapshotMeta {
                last_membership: StoredMembership::new(None, membership.clone()),
                ..SnapshotMeta::default()
            };
            let is_default = membership == Membership::default();
            let read = SnapshotMeta::from_bytes(&meta.to_bytes().unwrap());
            assert_eq!(read.is_ok(), is_default);
            let payload = payload_to_bytes(&Payload::Membership(membership)).unwrap();
            assert_eq!(payload_from_bytes(&payload), Err(no_voters()));
        }
    }

    #[test]
    fn a_record_in_a_later_format_is_refused() {
        let mut later = entries()[0].to_bytes().unwrap();
        later[0] = FORMAT + 1;
        assert_eq!(
            Entry::from_bytes(&later),
            Err(CodecError::Format(FORMAT + 1))
        );
        assert_eq!(
            payload_from_bytes(&[FORMAT + 1, 0]),
            Err(CodecError::Format(FORMAT + 1))
        );
    }

    /// Bytes that a released version wrote must stay readable. These were written in format 1.
    #[test]
    fn format_one_is_stable() {
        let bytes = entries()[3].to_bytes().unwrap();
        assert_eq!(bytes, [1, 255, 214, 73, 163, 3, 4, 10, 5, 1, 1, 2, 4, 2]);
    }
}

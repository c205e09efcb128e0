//! Openraft's types with this crate's parameters. None of them is public.

use std::fmt;

use bytes::Bytes;
use neap_units::{LeaderId, NodeId};
use serde::{Deserialize, Serialize};

use crate::position::LogPosition;

openraft::declare_raft_types!(
    /// The type parameters of openraft.
    pub(crate) TypeConfig:
        D = Command,
        R = (),
        NodeId = u64,
        Node = Peer,
);

pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// The candidate that a member voted for last. The vote is committed once a majority has granted it:
/// the candidate is then the leader.
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
/// Term and member of a leader or candidate. Openraft allows a second leader in the same term, so the
/// term alone does not identify a leader.
pub(crate) type RaftLeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
pub(crate) type Payload = openraft::EntryPayload<Command, Membership>;
pub(crate) type Membership = openraft::Membership<u64, Peer>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, Bytes>;
pub(crate) type Raft =
    openraft::Raft<TypeConfig, crate::state_machine_adapter::StateMachineAdapter>;

/// Name and address of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Peer {
    /// Stable name.
    pub(crate) name: String,
    /// `host:port`.
    pub(crate) address: String,
}

/// The content of a log entry. Openraft adds its own kinds of entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    /// A command for the user's state machine.
    App(#[serde(with = "raw_bytes")] Bytes),
    /// Allocates the id of a new member: the index of this entry.
    AllocateId {
        /// Name of the new member.
        name: String,
    },
    /// Records the latest command format that a member can read.
    RecordFormat {
        /// Id of the member.
        node: u64,
        /// Latest format that it can read.
        format: u8,
    },
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Command::App(bytes) => write!(f, "app({} bytes)", bytes.len()),
            Command::AllocateId { name } => write!(f, "allocate_id({name})"),
            Command::RecordFormat { node, format } => {
                write!(f, "record_format({node}, format {format})")
            }
        }
    }
}

/// Converts openraft's position of an entry to the public type.
pub(crate) fn position(id: &LogId) -> LogPosition {
    LogPosition {
        term: id.leader_id.term,
        node: NodeId(id.leader_id.node_id),
        index: id.index,
    }
}

/// Converts openraft's leader id to the public type.
pub(crate) fn leader_id(id: &RaftLeaderId) -> LeaderId {
    LeaderId {
        term: id.term,
        node: NodeId(id.node_id),
    }
}

/// Creates openraft's position of an entry.
pub(crate) fn log_id(term: u64, node: u64, index: u64) -> LogId {
    LogId {
        leader_id: RaftLeaderId {
            term,
            node_id: node,
        },
        index,
    }
}

/// Serialises `Bytes` as bytes. The `serde` feature of the `bytes` crate would do the same, but
/// would apply to the whole workspace.
mod raw_bytes {
    use std::fmt;

    use bytes::Bytes;
    use serde::de::{Deserializer, Error, Visitor};
    use serde::ser::Serializer;

    pub(super) fn serialize<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
        struct Raw;

        impl Visitor<'_> for Raw {
            type Value = Bytes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Bytes, E> {
                Ok(Bytes::copy_from_slice(bytes))
            }

            fn visit_byte_buf<E: Error>(self, bytes: Vec<u8>) -> Result<Bytes, E> {
                Ok(Bytes::from(bytes))
            }
        }

        from.deserialize_bytes(Raw)
    }
}

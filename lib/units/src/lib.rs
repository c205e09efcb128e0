//! Units, ids, clocks and the version, which every part of Neap shares.
//!
//! This crate depends on no other crate of the project. [`Quantity`] parses and rounds numbers as Kubernetes does.
//! The decision engine counts in thousandths ([`MilliValue`]) and in milliseconds of decision time ([`Timestamp`]).
#![forbid(unsafe_code)]

pub mod build_info;
mod bytes;
#[cfg(feature = "clock")]
pub mod clock;
mod diagnosis;
pub mod duration;
mod go_duration;
mod host;
mod ids;
mod leader;
mod milli;
mod object_key;
mod quantity;
mod quantity_text;
mod queue;
mod target;
mod timestamp;

pub use bytes::Bytes;
pub use diagnosis::{Diagnosis, FailureKind};
pub use go_duration::parse_go_duration;
pub use host::{host_name, split_service_host};
pub use ids::{BootId, ContainerId, IdError, NodeName, PodUid};
pub use leader::{LeaderId, NodeId};
pub use milli::MilliValue;
pub use object_key::{AutoscalerKind, ObjectKey};
pub use quantity::{Format, Quantity, QuantityError};
pub use queue::{
    Framework, Jobs, PartitionOffsets, PodQueue, QueueCounters, SourceTraits, WorkerProcesses,
};
pub use target::TargetRef;
pub use timestamp::Timestamp;

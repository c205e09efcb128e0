//! Polls event sources, the systems whose values triggers compare with their targets. Only the leader polls.

mod auth;
mod cluster_objects;
mod config_digests;
mod container_env;
mod jobs;
mod leadership;
mod poller;
#[cfg(test)]
mod poller_test;
mod push;
mod referenced_values;
mod shared_reader;

pub use auth::{AuthContext, AuthError, Resolved, has_references, resolve, uses_template};
pub use cluster_objects::ObjectsForTriggers;
pub use config_digests::ConfigDigests;
pub use leadership::poll_while_leading;
pub use poller::{PollEvent, PollLimits, PollResult, PollSpec, Poller};
pub use push::{Stream, StreamSlots, push_failed_event};
pub(crate) use referenced_values::ReferencedBytes;
pub use referenced_values::{ReferencedValues, TriggerId, ValueBudget};
pub(crate) use shared_reader::backoff;
pub use shared_reader::{ReadBudget, SharedReader};

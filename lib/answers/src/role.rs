//! The Raft role of a coordinator.

use serde::{Deserialize, Serialize};

/// The Raft role of a coordinator. In JSON, it is a word in lower case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It has won the last election that it knows of.
    Leader,
    /// A role that is only shown, such as `follower`. A later version may have new ones.
    #[serde(untagged)]
    Other(String),
}

impl Default for Role {
    fn default() -> Self {
        Self::Other(String::new())
    }
}

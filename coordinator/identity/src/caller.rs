//! The agent or interceptor at the other end of a stream.

use std::fmt;

use jiff::Timestamp;

/// What a process may do with its token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Reports the signals of its node.
    Agent,
    /// Reports HTTP requests.
    Interceptor,
}

/// An agent or interceptor, identified by its verified token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// Name of the node that its pod is bound to.
    pub node_name: String,
    /// `namespace/name` of its ServiceAccount.
    pub service_account: String,
    /// `namespace/name` of its pod.
    pub pod: String,
    /// UID of its pod.
    pub pod_uid: String,
    /// When the token expires, by the wall clock.
    pub expires: Timestamp,
}

impl Caller {
    /// Returns the name of its ServiceAccount as a user of the API server.
    pub(super) fn username(&self) -> String {
        format!(
            "system:serviceaccount:{}",
            self.service_account.replacen('/', ":", 1)
        )
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pod {} on node {}", self.pod, self.node_name)
    }
}

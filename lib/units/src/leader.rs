use std::fmt;

/// Raft id of a coordinator, allocated by the cluster when the coordinator joins.
///
/// The id belongs to the coordinator's disk, not to its name. A coordinator that returns with an empty disk joins under
/// a new id, because votes and entries that it acknowledged under the old one are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Identifies one leadership. A node leads at most once per term, so a later leadership always compares greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderId {
    /// Raft term.
    pub term: u64,
    /// The node that leads in this term.
    pub node: NodeId,
}

/// Formats the id as `TERM.NODE`, as in logs and in the User-Agent of API requests.
impl fmt::Display for LeaderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.term, self.node)
    }
}

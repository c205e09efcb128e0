//! The memory that a coordinator needs for a cluster. `tests/load/coordinator` compares it with a real leader.

/// Kibibytes that the leader takes without a cluster, and for each of its parts.
const BASE: u64 = 40 << 10;
const PER_NODE: u64 = 80;
const PER_POD: u64 = 2;
const PER_OBJECT: u64 = 24;
/// The same for the histories, which have an upper bound.
const HISTORY_PER_POD: u64 = 1;
const HISTORY_PER_OBJECT: u64 = 64;
const MAX_HISTORIES: u64 = 138 << 10;

/// What the memory of a coordinator depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterSize {
    /// Nodes.
    pub nodes: u64,
    /// Pods in the namespaces that Neap watches.
    pub pods: u64,
    /// Their ScaledObjects, ScaledJobs, TriggerAuthentications, routes and HPAs.
    pub objects: u64,
}

impl ClusterSize {
    /// Returns the mebibytes that the leader uses once its histories are full.
    pub fn memory_request(self) -> u64 {
        let histories = self.pods * HISTORY_PER_POD + self.objects * HISTORY_PER_OBJECT;
        let all = self.without_budget() + self.objects * PER_OBJECT + histories.min(MAX_HISTORIES);
        all.div_ceil(1 << 10).next_multiple_of(64)
    }

    /// Returns the limit in mebibytes. The tenants' budgets may take three quarters of it, so nodes and pods must fit into
    /// one quarter. The budget for objects is a quarter too, and today's objects should fill at most two thirds of it.
    pub fn memory_limit(self) -> u64 {
        let limit = (self.without_budget() * 4).max(self.objects * PER_OBJECT * 6);
        limit.div_ceil(1 << 10).next_multiple_of(256)
    }

    fn without_budget(self) -> u64 {
        BASE + self.nodes * PER_NODE + self.pods * PER_POD
    }
}

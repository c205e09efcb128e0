//! The CPU and memory that a coordinator needs for a cluster. `tests/load/coordinator` compares the memory with a real leader.

/// Kibibytes that the leader takes without a cluster, and for each of its parts.
const BASE: u64 = 40 << 10;
const PER_NODE: u64 = 80;
const PER_POD: u64 = 2;
const PER_OBJECT: u64 = 24;
/// The same for the histories, which have an upper bound.
const HISTORY_PER_POD: u64 = 1;
const HISTORY_PER_OBJECT: u64 = 64;
const MAX_HISTORIES: u64 = 138 << 10;

/// Millionths of a core for each part of a cluster. Only their sum is measured, at 5,000 nodes; the shares are estimates.
const CPU_PER_NODE: u64 = 50;
const CPU_PER_POD: u64 = 2;
const CPU_PER_OBJECT: u64 = 30;
/// Thousandths of a core on top of that, for many workloads that rise together.
const CPU_FOR_BURSTS: u64 = 150;
/// The chart's default request, in thousandths of a core.
const MIN_CPU: u64 = 250;

/// What the CPU and memory of a coordinator depend on.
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
    /// Returns the thousandths of a core that the leader needs on a busy node.
    pub fn cpu_request(self) -> u64 {
        let steady =
            self.nodes * CPU_PER_NODE + self.pods * CPU_PER_POD + self.objects * CPU_PER_OBJECT;
        (steady / 1_000 + CPU_FOR_BURSTS)
            .next_multiple_of(50)
            .max(MIN_CPU)
    }

    /// Returns the mebibytes that the leader uses once its histories are full.
    pub fn memory_request(self) -> u64 {
        let all = BASE + self.nodes * PER_NODE + self.pods * PER_POD + self.objects * PER_OBJECT;
        (all.div_ceil(1 << 10) + self.histories()).next_multiple_of(64)
    }

    /// Returns the limit in mebibytes, of which the request is at most 40 %. A namespace that takes all it can get of the
    /// rest then stops before the leader has to give up its histories.
    pub fn memory_limit(self) -> u64 {
        (self.memory_request() * 5 / 2).next_multiple_of(256)
    }

    /// Returns the mebibytes of the full histories.
    pub fn histories(self) -> u64 {
        let histories = self.pods * HISTORY_PER_POD + self.objects * HISTORY_PER_OBJECT;
        histories.min(MAX_HISTORIES) >> 10
    }
}

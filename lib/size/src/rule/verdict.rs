//! What the rule decides, and why.

use std::time::Duration;

use super::{Refusal, Size};

/// What to do about a workload now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// At most one for each pod, the most urgent first.
    pub resizes: Vec<Resize>,
    /// That of the pod which most needs attention.
    pub verdict: Verdict,
    /// Set if the VPA would recreate a pod that cannot be resized in place.
    pub recreation_skipped: Option<Verdict>,
}

/// One write to `pods/resize`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resize {
    /// The index in [`SizedWorkload::pods`](super::SizedWorkload::pods).
    pub pod: usize,
    /// The sizes of all its containers, in their order.
    pub sizes: Vec<Size>,
    /// Why it is resized.
    pub cause: Cause,
    /// The changes, such as `app: cpu 1 -> 250m`.
    pub message: String,
    /// The resize that this takes back. The caller keeps it for [`Pod::refused`](super::Pod::refused).
    pub takes_back: Option<Refusal>,
}

/// Why a pod is resized, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A container was OOM-killed.
    OomKill,
    /// An unfinished resize is infeasible, or no longer safe or wanted.
    TakeBack,
    /// Requests only grow.
    Grow,
    /// A request shrinks.
    Shrink,
}

/// Whether the recommendation is applied, and why not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The reason of the condition.
    pub reason: Reason,
    /// A sentence. It has no readings or ages, so that the status changes rarely.
    pub message: String,
    /// The time after which the reason ends by itself, if that is known.
    pub wait: Option<Duration>,
}

impl Verdict {
    /// Creates a verdict without a known end.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
            wait: None,
        }
    }

    pub(super) fn ending_in(mut self, wait: Duration) -> Self {
        self.wait = Some(wait);
        self
    }

    pub(super) fn about(mut self, subject: &str) -> Self {
        self.message = format!("{subject}: {}", self.message);
        self
    }
}

/// The reason of a [`Verdict`], in the order of the attention that it needs. It is displayed as it is spelled here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// The node can never apply the resize.
    Infeasible,
    /// The kubelet fails to apply the resize, or takes too long.
    Stuck,
    /// A ResourceQuota has no room for the resize.
    QuotaExceeded,
    /// The cluster, the node or the pod cannot resize.
    ResizeUnsupported,
    /// The API server refused the resize for another reason.
    Refused,
    /// The node has no room now.
    Deferred,
    /// The container is not running.
    NotRunning,
    /// Pods are being resized.
    InProgress,
    /// The workload scales out first.
    NotSettled,
    /// The QoS class would change.
    QosClass,
    /// The container would restart.
    RestartRequired,
    /// The running process may rely on its memory limit.
    MemoryLimit,
    /// A node autoscaler would underestimate the room that the pod's replacement needs.
    NodeAutoscaler,
    /// A LimitRange forbids the resize.
    LimitRange,
    /// There is too little history, or no current reading.
    NotEnoughData,
    /// The resize would change the load at which the workload scales out.
    HorizontalAutoscaler,
    /// The container needs its memory.
    MemoryInUse,
    /// The container needs its CPU.
    CpuInUse,
    /// `spec.resourcePolicy` forbids the resize.
    ResourcePolicy,
    /// `spec.updatePolicy` forbids the resize.
    UpdatePolicy,
    /// No pod runs.
    NoPods,
    /// The mode is `Off`.
    ModeOff,
    /// The chart value `size.resize` is off. The caller decides this.
    ResizingDisabled,
    /// Neap is paused, or short of memory. The caller decides this.
    Paused,
    /// No resize is due.
    Applied,
}

impl std::fmt::Display for Reason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(self, f)
    }
}
